// Package packaging installs and runs what `make package` builds: the Debian and RPM
// packages, signet-dev's packages and archive, and the binary for arm64. Its tests need
// root.
package packaging
