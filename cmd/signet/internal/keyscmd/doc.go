// Package keyscmd implements `signet keys`.
package keyscmd
