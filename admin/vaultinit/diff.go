package vaultinit

import "strings"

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
