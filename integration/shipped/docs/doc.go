// Package docs checks the manual against the program's own tables, and the repository's links
// and build files against each other. Its tests need no servers.
package docs
