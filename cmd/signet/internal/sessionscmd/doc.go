// Package sessionscmd implements `signet sessions`.
package sessionscmd
