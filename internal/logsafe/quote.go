package logsafe

import "fmt"

// Quote returns untrusted text as a quoted string for use in a log message. It masks
// secrets, escapes control characters and truncates the text to 255 characters.
func Quote(text string) string { return fmt.Sprintf("%.255q", MaskSecrets(text)) }
