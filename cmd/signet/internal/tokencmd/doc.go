// Package tokencmd implements `signet token`.
package tokencmd
