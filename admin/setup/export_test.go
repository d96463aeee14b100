package setup

// FreeAddress exports freeAddress so that tests can call it with their own ports, since
// they cannot occupy the default ones.
var FreeAddress = freeAddress
