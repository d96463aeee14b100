package ledger

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"signet/auditor/reconcile"
)

const dayPrefix = "day:"

// Bind returns accepted with each acceptance that names only an ID narrowed to the kinds and days with
// which the results in dir show that ID. An ID that no result shows stays as it is.
//
// A run must save the binding before it changes any result, or the finding that an acceptance does
// not cover in one run would be covered in the next. Only a caller that holds the [Lock] may save.
func Bind(dir string, accepted reconcile.Acceptances, save bool) (reconcile.Acceptances, error) {
	bare := idSet{}
	for scope := range accepted {
		if scope.Kind == "" && !reconcile.IsPermanent(scope.ID) && !strings.HasPrefix(scope.ID, dayPrefix) {
			bare[scope.ID] = true
		}
	}
	if len(bare) == 0 {
		return accepted, nil
	}
	days, err := loadStored(dir)
	if err != nil {
		return nil, err
	}

	unbound := maps.Clone(bare)
	for _, d := range days {
		for id := range d.bound {
			delete(unbound, id)
		}
	}

	narrowed := maps.Clone(accepted)
	for _, d := range days {
		if d.State != Clean && len(unbound) > 0 {
			if h := loadHistory(dir, d); h != nil && h.bind(unbound) && save {
				err = errors.Join(err, h.save(dir))
			}
		}
		for id, kinds := range d.bound {
			if !bare[id] {
				continue
			}
			delete(narrowed, reconcile.Scope{ID: id})
			for _, kind := range kinds {
				scope := reconcile.Scope{ID: id, Kind: kind, Date: d.Date()}
				if _, explicit := accepted[scope]; !explicit {
					narrowed[scope] = accepted[reconcile.Scope{ID: id}]
				}
			}
		}
	}
	return narrowed, err
}

// bind adds to h.bound the kinds that h has shown or accepted for the IDs. It reports whether there
// are any.
func (h *history) bind(ids idSet) bool {
	kinds, doubted := kindsByID{}, idSet{}
	for k := range h.shown {
		switch {
		case !ids[k.id]:
		case k.kind == rechecked:
			doubted[k.id] = true
		default:
			kinds.add(k.id, k.kind)
		}
	}

	// Each loop is over the day's own IDs, because the accept file may have those of many years.
	for id, accepted := range h.acceptedKinds {
		for _, kind := range accepted {
			if ids[id] {
				kinds.add(id, kind)
			}
		}
	}
	for id := range doubted {
		if len(kinds[id]) == 0 {
			kinds.add(id, reconcile.NotEvaluated)
		}
	}
	for id := range h.Acceptances {
		if ids[id] && len(kinds[id]) == 0 { // 0.21.0 forgot an accepted finding's kind
			kinds.add(id, anyKind)
		}
	}

	if h.bound == nil {
		h.bound = kindsByID{}
	}
	maps.Copy(h.bound, kinds)
	return len(kinds) > 0
}

const anyKind reconcile.Kind = ""

// A kindsByID holds sorted kinds of findings.
type kindsByID map[string][]reconcile.Kind

func (m kindsByID) add(id string, kind reconcile.Kind) {
	if i, found := slices.BinarySearch(m[id], kind); !found {
		m[id] = slices.Insert(m[id], i, kind)
	}
}
