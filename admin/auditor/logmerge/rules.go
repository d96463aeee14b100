package logmerge

import "strings"

// Rules say by which rules the logs were judged, so that an auditor can tell whether two reports have the same rules.
type Rules struct {
	Signet   string `json:"signet"`             // the version
	Config   *File  `json:"config,omitempty"`   // signet.yaml
	Accepted *File  `json:"accepted,omitempty"` // the file of --accept
}

// File is a file with rules.
type File struct {
	File   string `json:"file"`
	SHA256 string `json:"sha256"`
}

// Strings returns a text for each rule.
func (r *Rules) Strings() []string {
	all := []string{"signet " + r.Signet}
	for _, f := range []*File{r.Config, r.Accepted} {
		if f != nil {
			all = append(all, f.File+" with the SHA-256 "+f.SHA256)
		}
	}
	return all
}

// String returns the sentence by which the commands name the rules.
func (r *Rules) String() string { return "judged by " + strings.Join(r.Strings(), ", ") }
