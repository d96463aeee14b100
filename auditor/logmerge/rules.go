package logmerge

import "strings"

// Rules identifies the Signet version and the configuration files that were used to
// evaluate the logs, so that an auditor can tell whether two reports are comparable.
type Rules struct {
	Signet   string `json:"signet"`             // Signet version
	Config   *File  `json:"config,omitempty"`   // signet.yaml
	Accepted *File  `json:"accepted,omitempty"` // the file given with --accept
}

// A File identifies a file by path and hash.
type File struct {
	File   string `json:"file"`
	SHA256 string `json:"sha256"`
}

// Strings returns one description for the Signet version and one for each file. The
// descriptions are values in the CSV report, so they must not be reworded.
func (r *Rules) Strings() []string {
	all := []string{"signet " + r.Signet}
	for _, f := range []*File{r.Config, r.Accepted} {
		if f != nil {
			all = append(all, f.File+" with the SHA-256 "+f.SHA256)
		}
	}
	return all
}

// String formats the rules for command output.
func (r *Rules) String() string { return "evaluated with " + strings.Join(r.Strings(), ", ") }
