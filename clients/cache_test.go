package clients

import (
	"testing"
	"time"
)

func TestCacheValidatesEachTextOnce(t *testing.T) {
	t.Parallel()
	const text = "clients: [{id: a}]"
	cfg := Config{Path: "clients.yaml", Cache: NewCache()}
	client := func(cfg Config, text string) *Client {
		c, _ := Draft(cfg, cfg.Path, text).Lookup("a")
		return c
	}
	first := client(cfg, text)
	if client(cfg, text) != first {
		t.Error("the same text was validated again")
	}
	if !client(cfg, "clients: [{id: a, dpop: true}]").DPoP {
		t.Error("another text got the cached result")
	}

	const otherRing = "clients: [{id: a, ring: other}]"
	if client(cfg, otherRing).Rejected {
		t.Error("a ring was rejected without signet.yaml")
	}
	cfg.Defaults.MaxTTLs = map[string]time.Duration{"signet": time.Hour}
	if !client(cfg, otherRing).Rejected {
		t.Error("an unknown ring was accepted with signet.yaml")
	}
}
