package vaultinit

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"signet/vaultkeys/transit"
)

// describePolicyChange says why a policy's text is replaced. It names the keys that the policy gains
// or loses only if no other rule differs, because any other difference may be tampering.
func describePolicyChange(mount, before, after string) string {
	gained, onlyGained := keysOnlyIn(mount, after, before)
	lost, onlyLost := keysOnlyIn(mount, before, after)
	if !onlyGained || !onlyLost {
		return "the stored text differed"
	}

	var parts []string
	if len(gained) > 0 {
		parts = append(parts, "gains "+strings.Join(gained, ", "))
	}
	if len(lost) > 0 {
		parts = append(parts, "loses "+strings.Join(lost, ", "))
	}
	return cmp.Or(strings.Join(parts, "; "), "only comments or the order of rules differed")
}

// keysOnlyIn returns the transit keys that policy has rules for and other does not name. It reports
// whether other has all of policy's remaining rules.
func keysOnlyIn(mount, policy, other string) (keys []string, ok bool) {
	keyRule := regexp.MustCompile(`^path "` + regexp.QuoteMeta(mount) + `/(?:keys|sign|hmac|verify)/([\w-]+)["/]`)
	names := func(text, key string) bool {
		return slices.Contains(pathsOf(text), transit.Paths{Mount: mount}.Key(key))
	}

	otherRules := rulesOf(other)
	for _, rule := range rulesOf(policy) {
		if slices.Contains(otherRules, rule) {
			continue
		}
		m := keyRule.FindStringSubmatch(rule)
		if m == nil || len(pathsOf(rule)) > 1 || !names(policy, m[1]) || names(other, m[1]) {
			return nil, false
		}
		keys = append(keys, m[1])
	}
	return slices.Compact(keys), true
}

// policyPart matches a path block as Signet lays it out, or else a line that is not a comment.
var policyPart = regexp.MustCompile(`(?m)^path (?s:.*?)^\}$|^[ \t]*[^#\s].*`)

func rulesOf(policy string) []string { return policyPart.FindAllString(policy, -1) }

// diffPolicy returns the lines removed ("-") and added ("+") between two policy texts. A
// change inside a path block is preceded by the block's first line for context.
func diffPolicy(before, after string) string {
	oldLines := strings.Split(strings.TrimSpace(before), "\n")
	newLines := strings.Split(strings.TrimSpace(after), "\n")
	common := lcsTable(oldLines, newLines)

	var out strings.Builder
	blockStart := "" // first line of the current path block; cleared once printed
	printChange := func(sign, line string) {
		if blockStart != "" {
			out.WriteString("  " + blockStart + "\n")
			blockStart = ""
		}
		out.WriteString(sign + " " + line + "\n")
	}

	i, j := 0, 0 // indexes into oldLines and newLines
	for i < len(oldLines) && j < len(newLines) {
		switch {
		case oldLines[i] == newLines[j]:
			if strings.HasPrefix(oldLines[i], "path ") {
				blockStart = oldLines[i]
			} else if oldLines[i] == "}" {
				blockStart = ""
			}
			i++
			j++
		case common[i+1][j] >= common[i][j+1]: // removing the old line preserves at least as many common lines
			printChange("-", oldLines[i])
			i++
		default:
			printChange("+", newLines[j])
			j++
		}
	}

	for _, line := range oldLines[i:] {
		printChange("-", line)
	}
	for _, line := range newLines[j:] {
		printChange("+", line)
	}
	return out.String()
}

// lcsTable returns a table whose entry [i][j] is the length of the longest common
// subsequence of oldLines[i:] and newLines[j:].
func lcsTable(oldLines, newLines []string) [][]int32 {
	common := make([][]int32, len(oldLines)+1)
	common[len(oldLines)] = make([]int32, len(newLines)+1)
	for i := len(oldLines) - 1; i >= 0; i-- {
		common[i] = make([]int32, len(newLines)+1)
		for j := len(newLines) - 1; j >= 0; j-- {
			if oldLines[i] == newLines[j] {
				common[i][j] = common[i+1][j+1] + 1
			} else {
				common[i][j] = max(common[i+1][j], common[i][j+1])
			}
		}
	}
	return common
}
