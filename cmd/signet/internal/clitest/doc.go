// Package clitest runs commands the way package main does, and provides the fixtures
// that the tests of several command groups share.
package clitest
