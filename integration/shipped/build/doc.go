// Package build checks the Makefile and the scripts that it runs, with fakes of the programs
// that they call. Its tests need no servers.
package build
