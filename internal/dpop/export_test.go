package dpop

// SameURL is exported so that tests can compare URLs without signing a proof for each one.
var SameURL = sameURL
