package audit

// An Origin holds the fields that all of a request's records share. Every request has one, and a
// whole [Record] is eight times as large.
type Origin struct {
	ClientID    string
	Auth        string
	AuthIssuer  string
	AuthSubject string
	Digest      string
	Remote      string
	TraceID     string
}

// Record returns a record that has only o's fields.
func (o *Origin) Record() Record {
	return Record{
		ClientID:    o.ClientID,
		Auth:        o.Auth,
		AuthIssuer:  o.AuthIssuer,
		AuthSubject: o.AuthSubject,
		Digest:      o.Digest,
		Remote:      o.Remote,
		TraceID:     o.TraceID,
	}
}
