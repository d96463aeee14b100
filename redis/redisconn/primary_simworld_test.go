package redisconn

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A world is a network of simulated Sentinels. It models what Signet can see of them: each
// names a primary and lists the peers that it has met, including dead ones, and the connected
// members of a group adopt the primary with the highest epoch. They announce nothing, so Signet
// must learn everything by polling.
type world struct {
	mu      sync.Mutex
	rand    *rand.Rand
	groups  []*simGroup
	names   []simName // the configured addresses
	created int       // the number of Sentinels so far
	history []string

	nat     bool // only the names are reachable
	dnsDown bool
	locked  bool // new connections are accepted, but not authenticated
}

// A simGroup is a deployment of Sentinels with three Redis servers of its own.
type simGroup struct {
	number  int
	members []*simSentinel
}

func (g *simGroup) server(i int) string { return fmt.Sprintf("redis-%d-%d:6379", g.number, i) }

// leader returns the member that has seen the latest failover.
func (g *simGroup) leader() *simSentinel {
	return slices.MaxFunc(g.members, func(a, b *simSentinel) int { return a.epoch - b.epoch })
}

type simSentinel struct {
	id, address string
	primary     string
	epoch       int
	peers       map[string]string // run IDs by address
	latency     time.Duration
	conns       []net.Conn

	down   bool
	cutOff bool // from its peers
	hidden bool // from Signet, whose requests get no response
}

func (s *simSentinel) disconnect() {
	for _, conn := range s.conns {
		_ = conn.Close()
	}
	s.conns = nil
}

// A simName leads to one member of a group or, if it is the only name, to any running member.
type simName struct {
	address string
	group   *simGroup
}

// newSentinel returns a Sentinel with the initial configuration of g.
func (w *world) newSentinel(g *simGroup) *simSentinel {
	w.created++
	return &simSentinel{
		id: fmt.Sprint("id", w.created), address: fmt.Sprintf("10.0.0.%d:26379", w.created),
		primary: g.server(0), peers: map[string]string{},
	}
}

func (w *world) addGroup() *simGroup {
	g := &simGroup{number: len(w.groups)}
	for range 3 + 2*w.rand.IntN(2) {
		g.members = append(g.members, w.newSentinel(g))
	}
	w.groups = append(w.groups, g)
	return g
}

// gossip lets each pair of connected members meet with the given probability, and changes how
// quickly each member responds.
func (w *world) gossip(probability float64) {
	for _, g := range w.groups {
		for _, s := range g.members {
			s.latency = time.Millisecond + time.Duration(w.rand.Int64N(int64(20*time.Millisecond)))
			for _, peer := range g.members {
				if s == peer || s.down || s.cutOff || peer.down || peer.cutOff || w.rand.Float64() >= probability {
					continue
				}
				s.peers[peer.address] = peer.id
				if peer.epoch > s.epoch {
					s.primary, s.epoch = peer.primary, peer.epoch
				}
			}
		}
	}
}

// resolve returns the running Sentinel to which a new connection leads, or nil.
func (w *world) resolve(address string) *simSentinel {
	var candidates []*simSentinel
	for i, name := range w.names {
		switch {
		case name.address != address, w.dnsDown:
		case len(w.names) == 1:
			candidates = slices.Clone(name.group.members)
		default:
			candidates = []*simSentinel{name.group.members[i]}
		}
	}
	for _, g := range w.groups {
		for _, s := range g.members {
			if s.address == address && !w.nat {
				candidates = append(candidates, s)
			}
		}
	}
	if candidates = slices.DeleteFunc(candidates, func(s *simSentinel) bool { return s.down }); len(candidates) == 0 {
		return nil
	}
	// Connections are concurrent, so drawing from w.rand here would make a seed unrepeatable.
	return slices.MinFunc(candidates, func(a, b *simSentinel) int { return int(a.latency%1000 - b.latency%1000) })
}

// A simConn reports the address of its Sentinel, as a connection by DNS name does.
type simConn struct {
	net.Conn

	remote string
}

func (c simConn) RemoteAddr() net.Addr { return &net.UnixAddr{Name: c.remote} }

func (w *world) dial(_ context.Context, _, address string) (net.Conn, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.resolve(address)
	if s == nil {
		return nil, syscall.ECONNREFUSED
	}
	client, server := net.Pipe()
	s.conns = append(s.conns, server)
	go w.serve(s, server, w.locked)
	return simConn{client, s.address}, nil
}

func (w *world) serve(s *simSentinel, conn net.Conn, locked bool) {
	in := bufio.NewReader(conn)
	for {
		command, err := readCommand(in)
		if err != nil {
			return
		}
		w.mu.Lock()
		response, latency, hidden := s.respond(command), s.latency, s.hidden
		w.mu.Unlock()
		if locked {
			response = "-NOAUTH Authentication required.\r\n"
		}
		if !hidden {
			<-time.After(latency)
			_, _ = io.WriteString(conn, response) // if it fails, so does the next read
		}
	}
}

// readCommand reads a RESP array whose elements have no line breaks.
func readCommand(in *bufio.Reader) (command string, err error) {
	var count, length int
	_, err = fmt.Fscanf(in, "*%d\n", &count)
	for ; err == nil && count > 0; count-- {
		var word string
		_, err = fmt.Fscanf(in, "$%d\n%s\n", &length, &word)
		command += word + " "
	}
	return strings.TrimSpace(command), err
}

func (s *simSentinel) respond(command string) string {
	switch command {
	case "sentinel get-master-addr-by-name main":
		return respArray(strings.Split(s.primary, ":")...)
	case "sentinel sentinels main":
		response := fmt.Sprintf("*%d\r\n", len(s.peers))
		for _, address := range slices.Sorted(maps.Keys(s.peers)) {
			host, port, _ := strings.Cut(address, ":")
			response += respArray("ip", host, "port", port, "runid", s.peers[address])
		}
		return response
	}
	return "-NOPERM only queries are simulated\r\n"
}

func respArray(elements ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(elements))
	for _, element := range elements {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(element), element)
	}
	return b.String()
}
