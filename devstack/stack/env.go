package stack

import "strings"

// An envVar is an entry in the env file, which scripts source to find out how to reach the
// stack.
type envVar struct{ name, value string }

// envFile returns a shell script that exports the given variables.
func envFile(variables []envVar) string {
	var b strings.Builder
	for _, v := range variables {
		b.WriteString("export " + v.name + "=" + quote(v.value) + "\n")
	}
	return b.String()
}

// quote quotes text as a single shell word.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
