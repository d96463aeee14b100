// Package servecmd implements `signet serve` and `signet keeper`.
package servecmd
