package setup

// FreeAddress exports freeAddress so that tests, which cannot occupy the default ports, can
// call it with their own.
var FreeAddress = freeAddress
