// Package manual runs the commands in the README and the manual against real servers, as a
// reader would. Examples that need a third-party library or a gateway are tested in the
// interop module, which shares the helpers that this package exports.
package manual
