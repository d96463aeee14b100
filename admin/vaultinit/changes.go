package vaultinit

import "strings"

// changedLines compares two texts of a policy. It returns the removed lines, marked with "-", and the
// added lines, marked with "+". If only some lines of a block differ, the block's first line, which has the
// path, comes before them.
func changedLines(before, after string) string {
	oldLines := strings.Split(strings.TrimSpace(before), "\n")
	newLines := strings.Split(strings.TrimSpace(after), "\n")
	common := commonLines(oldLines, newLines)
	var out strings.Builder
	blockStart := "" // the first line of the block at hand; "" = it was printed already, or no block is open
	printChange := func(sign, line string) {
		if blockStart != "" {
			out.WriteString("  " + blockStart + "\n")
			blockStart = ""
		}
		out.WriteString(sign + " " + line + "\n")
	}
	i, j := 0, 0 // the next old and the next new line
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
		case common[i+1][j] >= common[i][j+1]: // after removing the old line, as many lines still match as after adding the new one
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

// commonLines returns a table. Its entry [i][j] is the length of the longest common subsequence of
// oldLines[i:] and newLines[j:].
func commonLines(oldLines, newLines []string) [][]int32 {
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
