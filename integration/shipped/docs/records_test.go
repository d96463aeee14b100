package docs_test

import (
	"path"
	"regexp"
	"testing"

	"signet/testutil/doctest"
)

// A file with another name would grow without limit, and never reach the audit host.
func TestRecordsExampleIsRotatedAndShipped(t *testing.T) {
	t.Parallel()
	example := regexp.MustCompile(`(?m)^audit: \{.*file: ([^ ,}]+)`).FindStringSubmatch(doctest.Read(t, "docs/reference/signet-yaml.md").Text)
	if example == nil {
		t.Fatal("found no example of audit.file")
	}

	for name, pattern := range map[string]string{
		"deploy/package/logrotate.conf":    `(?m)^(/\S+) \{`,
		"deploy/rsyslog/audit-signet.conf": `type="imfile" file="([^"]+)"`,
	} {
		t.Run(name, func(t *testing.T) {
			for _, glob := range regexp.MustCompile(pattern).FindAllStringSubmatch(doctest.Read(t, name).Text, -1) {
				if ok, err := path.Match(glob[1], example[1]); err == nil && ok {
					return
				}
			}
			t.Errorf("no pattern matches %s", example[1])
		})
	}
}
