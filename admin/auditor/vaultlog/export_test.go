package vaultlog

// MaxPending bounds the bytes of requests that wait for their answers.
const MaxPending = maxPending
