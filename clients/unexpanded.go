package clients

import (
	"signet/internal/finding"
	"signet/internal/strictyaml"
)

// warnUnexpanded warns if audience contains ${NAME}, which would reach tokens as written.
// Claims are not checked, because their consumers may give that syntax a meaning.
func (p *parser) warnUnexpanded(audience strictyaml.StringItem) {
	if _, problem := strictyaml.CheckUnexpanded(audience.Value); problem != "" {
		const remedy = "write the audience itself, or render the file with a tool such as envsubst"
		p.contents.unexpanded = append(p.contents.unexpanded, audience.At.Finding(finding.Warn, problem, remedy))
	}
}

// Unexpanded returns a [*strictyaml.Error] for each file in which an audience contains
// ${NAME}. Those clients still work, and the registry logs a warning when it loads them.
func (r *Registry) Unexpanded() (errs []error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range r.files {
		if err := strictyaml.NewError(f.path, f.contents.unexpanded); err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}
