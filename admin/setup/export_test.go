package setup

// FreeAddress is for tests, which cannot take the usual ports of the machine.
var FreeAddress = freeAddress
