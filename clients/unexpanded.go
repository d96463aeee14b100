package clients

import (
	"signet/internal/finding"
	"signet/internal/strictyaml"
)

// warnUnexpanded warns if an audience contains ${NAME}, because variables are not expanded
// and the text would appear in tokens literally. Claims are not checked, because that
// syntax may be meaningful to the services that consume them.
func (p *parser) warnUnexpanded(audience strictyaml.StringItem) {
	if _, problem := strictyaml.CheckUnexpanded(audience.Value); problem != "" {
		const remedy = "write out the actual audience, or render the file with a tool such as envsubst"
		p.contents.unexpanded = append(p.contents.unexpanded, audience.At.Finding(finding.Warn, problem, remedy))
	}
}

// Unexpanded returns a [*strictyaml.Error] for each file in which an audience contains
// ${NAME}. The affected clients still work, but the registry logs a warning when it loads
// them.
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
