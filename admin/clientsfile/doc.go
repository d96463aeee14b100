// Package clientsfile writes the entries of a clients file and edits their secrets, for
// `signet client` and `signet init`. It edits the file as text, in order to preserve comments
// and layout, and uses package clients to validate each result.
package clientsfile
