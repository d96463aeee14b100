package auditcmd

import (
	"strings"
	"time"

	"signet/admin/auditor/archive"
)

func withDate(pattern, date string) string {
	return strings.NewReplacer("%Y", date[:4], "%m", date[5:7], "%d", date[8:]).Replace(pattern)
}

func globSettled(pattern string) []string {
	files, _ := archive.Pattern(pattern).Day(time.Time{})
	return files
}
