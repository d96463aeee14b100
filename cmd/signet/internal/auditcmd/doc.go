// Package auditcmd implements `signet audit`.
package auditcmd
