package logmerge

import "strings"

// Rules identifies the version and files that a run used, so that an auditor can tell
// whether two reports are comparable.
type Rules struct {
	Signet   string `json:"signet"`             // version
	Config   *File  `json:"config,omitempty"`   // signet.yaml
	Accepted *File  `json:"accepted,omitempty"` // the --accept file
}

// A File identifies a file by path and hash.
type File struct {
	File   string `json:"file"`
	SHA256 string `json:"sha256"`
}

// Strings describes the version and each file.
func (r *Rules) Strings() []string {
	all := []string{"signet " + r.Signet}
	for _, f := range []*File{r.Config, r.Accepted} {
		if f != nil {
			all = append(all, f.File+" with the SHA-256 "+f.SHA256)
		}
	}
	return all
}

// String describes the rules for command output.
func (r *Rules) String() string { return "evaluated with " + strings.Join(r.Strings(), ", ") }
