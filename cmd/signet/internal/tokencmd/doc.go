// Package tokencmd implements `signet token` and `signet token check`.
package tokencmd
