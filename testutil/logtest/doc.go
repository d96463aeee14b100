// Package logtest collects a log in memory. A test can read it while others still write.
package logtest
