// Package setupcmd implements `signet init` and `signet vault`.
package setupcmd
