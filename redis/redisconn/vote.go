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
	voters map[string]map[string]sentinelView // by the address that they name, and by their ID
}

func (v *vote) add(response sentinelView, all *roster) {
	if v.voters == nil {
		v.voters = map[string]map[string]sentinelView{}
	}
	if v.voters[response.primary] == nil {
		v.voters[response.primary] = map[string]sentinelView{}
	}
	// Nothing identifies a Sentinel without peers, which may respond both at a service name and
	// at its own address. Such newcomers therefore share one vote.
	if len(response.peerIDs) == 0 && all.isNewcomer(response) {
		response.id = ""
	}
	v.voters[response.primary][response.id] = response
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

// elect returns the address that most of the responding Sentinels name, or else current.
//
// A former primary needs a majority of all Sentinels, because a Sentinel that is cut off from
// its peers keeps naming it, and may for a moment be the only one to respond. So does an
// address that only newcomers name.
func (v *vote) elect(current string, former map[string]bool, all *roster) (string, error) {
	elected := v.majorityOf(v.responded())
	onlyNewcomers := true
	for _, voter := range v.voters[elected] {
		onlyNewcomers = onlyNewcomers && all.isNewcomer(voter)
	}
	switch {
	case onlyNewcomers:
		elected = v.majorityOf(all.listed)
	case former[elected]:
		elected = v.majorityOf(all.fewest)
	}
	if elected = cmp.Or(elected, current); elected == "" {
		return "", fmt.Errorf("%w: they name %s", errNoMajority, strings.Join(slices.Sorted(maps.Keys(v.voters)), " and "))
	}
	return elected, nil
}

var errNoMajority = errors.New("the Sentinels disagree about the primary")
