package vaultlog

// MaxPending exposes maxPending to tests.
const MaxPending = maxPending
