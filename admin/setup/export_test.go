package setup

// FreeAddress exports freeAddress so that tests can call it with their own ports, since
// they cannot occupy the default ones.
var FreeAddress = freeAddress

// HiddenDirs exports hiddenDirs, so that a test can compare it with the service's unit.
var HiddenDirs = hiddenDirs

// WorldAccessible exports worldAccessible, whose base lets a test work in a temporary directory.
var WorldAccessible = worldAccessible
