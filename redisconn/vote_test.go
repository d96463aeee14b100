package redisconn

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

func TestElect(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, responses, current, want string }{
		{"majority", "a=now b=next c=next", "now", "next"},
		{"minority", "a=now b=now c=next", "now", "now"},
		{"only one responds", "a=next", "now", "next"},
		{"tie", "a=now b=next", "now", "now"},
		{"tie between others", "a=other b=next", "now", "now"},
		{"tie at startup", "a=other b=next", "", ""},
		{"one Sentinel at two addresses", "a=next a=next b=now", "now", "now"},
		{"former primary, minority of all", "a=former", "now", "now"},
		{"former primary, majority of all", "a=former b=former", "now", "former"},
	} {
		var v vote
		for response := range strings.FieldsSeq(tt.responses) {
			id, primary, _ := strings.Cut(response, "=")
			v.add(sentinelView{id: id, primary: primary})
		}
		got, err := v.elect(tt.current, map[string]bool{"former": true}, 3)
		if got != tt.want || errors.Is(err, errNoMajority) != (tt.want == "") {
			t.Errorf("%s: got %q, %v, want %q", tt.name, got, err, tt.want)
		}
	}
}

func TestMembers(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name  string
		views map[string]sentinelView
		want  string
		known int
	}{
		{"no response yet", nil, "a b", 2},
		{"two names of one Sentinel", map[string]sentinelView{"a": {id: "1"}, "b": {id: "1"}}, "a b", 1},
		{"peers", map[string]sentinelView{"a": {id: "1", peers: []string{"ip2", "ip3"}}, "b": {id: "2", remote: "ip2"}}, "a b ip3", 3},
	} {
		d := sentinelDialer{options: &redis.UniversalOptions{Addrs: []string{"a", "b"}}, views: tt.views}
		addresses, known, _ := d.members()
		slices.Sort(addresses)
		if got := strings.Join(addresses, " "); got != tt.want || known != tt.known {
			t.Errorf("%s: got %d Sentinels at %q, want %d at %q", tt.name, known, got, tt.known, tt.want)
		}
	}
}

func TestUnresolvableSentinelIsPolledByAddress(t *testing.T) {
	t.Parallel()
	config := Config{Addresses: []string{"a", "b"}, dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, &net.DNSError{Err: "no such host"}
	}}
	options, err := config.options()
	if err != nil {
		t.Fatal(err)
	}
	d := newSentinelDialer(options, time.Millisecond, slog.New(slog.DiscardHandler))
	d.views = map[string]sentinelView{"a": {peers: []string{"ip2"}}, "b": {remote: "ip2"}}
	if _, err := d.locate(t.Context()); err == nil || !strings.Contains(err.Error(), "ip2: ") {
		t.Errorf("got %v, want an attempt to reach ip2", err)
	}
	d.watch(t.Context()) // must return, because there are no connections
	if len(d.sentinels) > 0 {
		t.Errorf("the idle dialer still uses %d Sentinels", len(d.sentinels))
	}
}
