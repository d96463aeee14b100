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

	"signet/testutil/expect"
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
		all := &roster{fewest: 3}
		for response := range strings.FieldsSeq(tt.responses) {
			id, primary, _ := strings.Cut(response, "=")
			v.add(sentinelView{id: id, primary: primary}, all)
		}
		got, err := v.elect(tt.current, map[string]bool{"former": true}, all)
		if got != tt.want || errors.Is(err, errNoMajority) != (tt.want == "") {
			t.Errorf("%s: got %q, %v, want %q", tt.name, got, err, tt.want)
		}
	}
}

func TestRoster(t *testing.T) {
	t.Parallel()
	type views = map[string]sentinelView
	lists := func(peers ...string) sentinelView {
		return sentinelView{id: strings.Join(peers, " "), peers: peers, peerIDs: peers}
	}

	for _, tt := range []struct {
		name         string
		views        views
		want         string
		most, fewest int
	}{
		{"no response yet", nil, "a b", 2, 2},
		{"two names of one Sentinel", views{"a": {id: "1"}, "b": {id: "1"}}, "a b", 1, 1},
		{"peers", views{"a": lists("ip2", "ip3"), "b": {id: "2", remote: "ip2"}}, "a b ip3", 3, 3},
		{"dead predecessor", views{"a": lists("b", "c", "dead"), "c": lists("a", "b")}, "a b c dead", 4, 3},
		{"peer that is no longer listed", views{"a": {id: "1"}, "b": {id: "1"}, "c": lists("d", "e")}, "a b c d e", 3, 3},
		{"reset pair", views{"a": {id: "1", peerIDs: []string{"e"}}, "b": {id: "1", peerIDs: []string{"e"}}, "c": lists("d", "e", "f", "g")}, "a b c d e f g", 5, 5},
		{"restarted pair", views{"a": lists("y"), "b": lists("x"), "c": lists("d", "e", "f", "g")}, "a b c d e f g x y", 5, 5},
	} {
		d := sentinelDialer{options: &redis.UniversalOptions{Addrs: []string{"a", "b"}}, views: tt.views, peerReached: true}
		r := d.roster()
		slices.Sort(r.addresses)
		expect.Equal(t, tt.name+": addresses", strings.Join(slices.Compact(r.addresses), " "), tt.want)
		expect.Equal(t, tt.name+": most", r.most, tt.most)
		expect.Equal(t, tt.name+": fewest", r.fewest, tt.fewest)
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
