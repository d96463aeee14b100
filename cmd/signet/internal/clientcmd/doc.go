// Package clientcmd implements `signet client`.
package clientcmd
