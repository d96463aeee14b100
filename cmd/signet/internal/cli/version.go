package cli

// Version is the version of the program. Package main sets it before any command runs.
var Version = "dev"
