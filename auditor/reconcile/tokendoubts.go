package reconcile

import "slices"

// TokenDoubts returns the findings that cast doubt on whether the records have every token that
// Signet issued in the period. A change in Vault, which is likely during an incident, does not.
//
// An acceptance settles a doubt, as when someone confirms that Signet was down. But it cannot supply
// the record of a signature that a replica may have requested.
func (r *Result) TokenDoubts() (doubts []Finding) {
	for i := range r.Findings {
		f := &r.Findings[i]
		if !f.addsKey && (f.Kind.has(mismatch|inconclusive) || f.Kind == BrokenChain || f.Kind == BadRecord) {
			doubts = append(doubts, *f)
		}
	}
	for i := range r.Accepted {
		if f := &r.Accepted[i]; f.lostToken {
			doubts = append(doubts, *f)
		}
	}
	return doubts
}

// mayBeLostToken reports whether f may be about a token that a replica issued, but whose record is
// missing.
func (c *Config) mayBeLostToken(f *Finding) bool {
	unexplained := f.Kind == UndeclaredSignature || f.Kind == ExtraItem || f.Kind == NotEvaluated
	derivation := slices.ContainsFunc(c.Keys, func(k Key) bool { return k.Secret && k.Name == f.signingKey })
	return unexplained && f.isSignature && !derivation && f.Signer() != OtherSigner
}
