// Package logtest captures log output so that a test can read it while other goroutines are
// still logging.
package logtest
