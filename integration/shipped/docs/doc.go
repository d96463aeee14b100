// Package docs checks the manual against the program's own tables, and the repository's links.
// Its tests need no servers.
package docs
