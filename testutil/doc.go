// Package testutil has small helpers for tests: reading and writing files, capturing logs,
// reading metrics and polling for a condition. Helpers that take a testing.TB fail the test
// on any error.
package testutil
