package redisconn

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A vote holds the responses to one poll of the Sentinels.
type vote struct {
	voters map[string]map[string]bool // the IDs of the Sentinels that name each address
}

func (v *vote) add(response sentinelView) {
	if v.voters == nil {
		v.voters = map[string]map[string]bool{}
	}
	if v.voters[response.primary] == nil {
		v.voters[response.primary] = map[string]bool{}
	}
	v.voters[response.primary][response.id] = true
}

// responded returns the number of distinct Sentinels in v.
func (v *vote) responded() (n int) {
	for _, ids := range v.voters {
		n += len(ids)
	}
	return n
}

// majorityOf returns the address that more than half of n Sentinels name, or "". If more than
// n responded, all of them count.
func (v *vote) majorityOf(n int) string {
	n = max(n, v.responded())
	for address, ids := range v.voters {
		if 2*len(ids) > n {
			return address
		}
	}
	return ""
}

// elect returns the address that most of the responding Sentinels name, or else current. A
// former primary needs a majority of all known Sentinels, because a Sentinel that is cut off
// from its peers keeps naming it, and may for a moment be the only one to respond.
func (v *vote) elect(current string, former map[string]bool, known int) (string, error) {
	elected := v.majorityOf(v.responded())
	if former[elected] {
		elected = v.majorityOf(known)
	}
	if elected = cmp.Or(elected, current); elected == "" {
		return "", fmt.Errorf("%w: they name %s", errNoMajority, strings.Join(slices.Sorted(maps.Keys(v.voters)), " and "))
	}
	return elected, nil
}

var errNoMajority = errors.New("the Sentinels disagree about the primary")
