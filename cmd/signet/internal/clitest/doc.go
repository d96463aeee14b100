// Package clitest holds fixtures that the tests of several commands share.
package clitest
