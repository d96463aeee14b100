package setup

// FreeAddress is exported for tests, which cannot occupy the default ports.
var FreeAddress = freeAddress
