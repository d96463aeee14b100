// Package packaging installs, upgrades and removes the Debian package that `make package`
// builds. Its tests need root.
package packaging
