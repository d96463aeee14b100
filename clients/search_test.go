package clients

import "testing"

func TestCredentialMustEndWithAWord(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		text, credential string
		want             bool
	}{
		{"subject: shop-v2", "subject:shop", false},
		{"subject: shop\nttl: 1m", "subject:shop", true},
		{"{subject: shop}", "subject:shop", true},
		{"subject: shop\x01x", "subject:shop", true},
		{"{subject: shop}x", "{subject:shop}", true},
		{`-----END KEY-----\n`, "-----ENDKEY-----", true},
	} {
		if got := newSearcher(c.text)(c.credential); got != c.want {
			t.Errorf("%q in %q: got %t, want %t", c.credential, c.text, got, c.want)
		}
	}
}
