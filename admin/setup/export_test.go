package setup

// FreeAddress exports freeAddress so that tests can call it with their own ports, because
// they cannot occupy the default ports.
var FreeAddress = freeAddress
