package logsafe

import "fmt"

// Quote returns untrusted text as a quoted string for a log message, with secrets masked,
// control characters escaped and everything after 255 characters dropped.
func Quote(text string) string { return fmt.Sprintf("%.255q", MaskSecrets(text)) }
