package reconcile

import (
	"time"
	"unique"

	"signet/auditor/logscan"
	"signet/auditor/vaultlog"
)

// A loggedRequest is as much of a [vaultlog.Entry] as a finding needs. It is small, because a
// replica whose records are missing leaves a day's requests to be held until the end.
type loggedRequest struct {
	*requestTraits
	logscan.Location

	ID      string
	Time    time.Time
	missing string // see [Finding.Missing]
}

// requestTraits holds the fields that rarely differ between a sender's requests. Those requests
// may share one copy, which must not be modified.
type requestTraits struct {
	vaultlog.Principal

	Operation, Path, Verb, Key, Rest, MountAccessor string
	HasResponse, Held, LacksInputs                  bool
}

func traitsOf(e *vaultlog.Entry) requestTraits {
	return requestTraits{
		Principal:     e.Principal,
		Operation:     e.Operation,
		Path:          e.Path,
		Verb:          e.Verb,
		Key:           e.Key,
		Rest:          e.Rest,
		MountAccessor: e.MountAccessor,
		HasResponse:   e.HasResponse,
		Held:          e.Held,
		LacksInputs:   e.LacksInputs,
	}
}

func requestOf(e *vaultlog.Entry) *loggedRequest {
	return &loggedRequest{requestTraits: new(traitsOf(e)), Location: e.Location, ID: e.ID, Time: e.Time}
}

// sharedTraits holds the traits of recent requests.
type sharedTraits map[requestTraits]*requestTraits

// maxSharedTraits bounds memory, because each login has new traits.
const maxSharedTraits = 4096

// requestOf is like the function of that name, but reuses equal traits.
func (s sharedTraits) requestOf(e *vaultlog.Entry) loggedRequest {
	traits := s[traitsOf(e)]
	if traits == nil {
		if len(s) >= maxSharedTraits {
			clear(s)
		}
		traits = new(traitsOf(e))
		s[*traits] = traits
	}
	return loggedRequest{requestTraits: traits, Location: e.Location, ID: e.ID, Time: e.Time}
}

// intern returns a copy of text that shares its memory with recent equal ones.
func intern(text string) string { return unique.Make(text).Value() }
