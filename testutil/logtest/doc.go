// Package logtest captures logs so that tests can read them while they are being written.
package logtest
