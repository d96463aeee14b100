// Package keyadmin changes key rings on an operator's command: it lists, rotates, retires and trims them, and
// revokes keys in an emergency. Each command first makes a plan, which can be shown, and then carries out the
// plan.
//
// Nothing here locks a ring: keepers, other operators and Vault's own rotation may act between
// any two requests. So the ring is read again before every write, and after it until Vault shows
// the effect. A write only adds a version or raises a minimum. So an operator can run an
// interrupted command again, and the second run does only the steps that are left.
//
// Unlike a keeper (package keeper) an Operator never acts by itself, and never waits until a
// step is due.
package keyadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"signet/audit"
	"signet/internal/redisstate"
	"signet/internal/waiting"
	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// Config configures [New].
type Config struct {
	Vault       transit.ReadWriter     // required
	Mount       string                 // "" = transit
	Rings       []vaultkeys.RingConfig // the key rings with all of their policy; required
	RevokedKIDs []string               // the kids that the configuration revokes, in addition to those of Revoked
	// Shared, Revoked and Uses read and write Redis; required. If Redis does not answer, a step
	// that needs the answer is refused without force. A revocation goes on without it.
	Shared  vaultkeys.Shared
	Revoked RevokedList
	Uses    KIDUses
	// OtherVault says that Vault may not be the one that the replicas use. Shared has the kids and times of
	// the replicas' keys. So the Operator then writes nothing there, and ignores the times. A revocation
	// writes the revoked list nevertheless.
	OtherVault bool
	// RevokeAtOtherSites puts kids on the revoked lists of other sites, which share this Vault and have a Redis of their own;
	// nil = there are none.
	RevokeAtOtherSites func(ctx context.Context, kids []string) error
	// Timeout limits the revocation of one ring. For the other commands it limits the wait after
	// each write until Vault shows the effect. 0 = 1m.
	Timeout time.Duration
	// Pause waits between two readings, and reports false if ctx ended; nil = waiting.Sleep.
	Pause   func(ctx context.Context, d time.Duration) bool
	Now     func() time.Time   // the clock, used only where Vault's answer has no Date; nil = time.Now
	OnWrite func(Step)         // is called after each write; required
	Emit    func(audit.Record) // takes an issuance record of each kid that Vault derives for an HS256 ring; nil = no records
	// Logger logs each write, and the public keys that Vault does not list any more after it; required.
	Logger *slog.Logger
}

var (
	// ErrInvalidArgument means that the command names something that does not exist, or contradicts itself.
	ErrInvalidArgument = errors.New("that cannot be meant")
	// ErrRejected means that a plan is not carried out without force.
	ErrRejected = errors.New("refused")
	// ErrChanged means that the ring was changed since the plan, by a keeper or another
	// operator.
	ErrChanged = errors.New("the ring changed since the plan was made: look at the new plan")
	// ErrNoToken means that there is no token for Vault, so that no request is sent.
	ErrNoToken = errors.New("no login to Vault")
	// ErrTimeout means that the time is up, but Vault does not show the effect of the writes:
	// the node that answers lags behind, or somebody undoes each write.
	ErrTimeout = errors.New("not done within the time")
)

// Operator carries out an operator's commands. Its methods must not be called concurrently.
type Operator struct {
	cfg       Config
	paths     transit.Paths
	constants transit.Deriver
}

// New returns an Operator. It sends no request.
func New(cfg Config) *Operator {
	cfg.Timeout = cmp.Or(cfg.Timeout, time.Minute)
	if cfg.Pause == nil {
		cfg.Pause = waiting.Sleep
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.OtherVault {
		cfg.Shared.Deactivations = otherVault{}
		cfg.Shared.FirstSeen = otherVault{}
	}
	paths := transit.Paths{Mount: cfg.Mount}
	return &Operator{cfg: cfg, paths: paths, constants: transit.Deriver{Vault: cfg.Vault, Paths: paths, Emit: cfg.Emit}}
}

const pauseBetween = 500 * time.Millisecond

func (o *Operator) wait(ctx context.Context) error {
	if o.cfg.Pause(ctx, pauseBetween) {
		return nil
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("%w of %v", ErrTimeout, o.cfg.Timeout)
	}
	return ctx.Err()
}

// The name may be empty if there is only one ring.
func (o *Operator) ring(name string) (*vaultkeys.RingConfig, error) {
	if name == "" && len(o.cfg.Rings) == 1 {
		return &o.cfg.Rings[0], nil
	}
	names := make([]string, 0, len(o.cfg.Rings))
	for i := range o.cfg.Rings {
		if o.cfg.Rings[i].Name == name {
			return &o.cfg.Rings[i], nil
		}
		names = append(names, o.cfg.Rings[i].Name)
	}
	if name == "" {
		return nil, fmt.Errorf("%w: the configuration has several rings, name one of %q", ErrInvalidArgument, names)
	}
	return nil, fmt.Errorf("%w: the configuration has no ring %q, but %q", ErrInvalidArgument, name, names)
}

// otherVault answers each question about a time with an error, because the times in Redis belong to the
// versions in the replicas' Vault.
type otherVault struct{}

var errOtherVault = errors.New("the times in Redis are those of another Vault")

func (otherVault) Observe(context.Context, string, int, time.Time) error { return errOtherVault }

func (otherVault) Since(context.Context, string, int) (at time.Time, ok bool, err error) {
	return time.Time{}, false, errOtherVault
}

func (otherVault) FirstSeen(context.Context, string, int, time.Time) (time.Time, error) {
	return time.Time{}, errOtherVault
}

// RevokedList is the revoked list in Redis. Replicas accept no token with one of its kids,
// whatever Vault says.
type RevokedList interface {
	List(ctx context.Context) (map[string]redisstate.Revocation, error)
	// Revoke puts a kid on the list. If the kid is there already, its entry stays as it is.
	Revoke(ctx context.Context, kid string, what redisstate.Revocation) error
	// MarkSuccessor notes for a minute that a revocation has added a version, and IsSuccessor reads that note.
	MarkSuccessor(ctx context.Context, ring string, version int) error
	IsSuccessor(ctx context.Context, ring string, version int) (bool, error)
}

// KIDUses reads the counters of kids from Redis.
type KIDUses interface {
	// Read returns the counters by kid, without the kids that were never counted.
	Read(ctx context.Context, kids ...string) (map[string]redisstate.KIDUse, error)
}

// Step is one write of a plan, described for people.
type Step struct {
	Path   string // Vault's path, or Redis' key
	Data   string // what is written there; empty if the path says it all
	Effect string // the effect on versions and live tokens

	parameters map[string]string
	action     lifecycle.Action // the same in the terms of package lifecycle; only for the steps of a [Plan]
}

func vaultStep(path string, parameters map[string]string, means string) Step {
	return Step{Path: path, Data: parameterText(parameters), Effect: means, parameters: parameters}
}

func (s Step) String() string { return strings.TrimSpace(s.Path + "  " + s.Data) }

func (o *Operator) write(ctx context.Context, s Step) error {
	if _, err := o.cfg.Vault.Write(ctx, s.Path, s.parameters, nil); err != nil {
		return err
	}
	o.reportWritten(s)
	return nil
}

func (o *Operator) reportWritten(s Step) {
	args := []any{"where", s.Path}
	if s.Data != "" {
		args = append(args, "what", s.Data)
	}
	o.cfg.Logger.Info("keys: written", args...)
	o.cfg.OnWrite(s)
}

func parameterText(parameters map[string]string) string {
	pairs := make([]string, 0, len(parameters))
	for name, value := range parameters {
		pairs = append(pairs, name+"="+value)
	}
	slices.Sort(pairs)
	return strings.Join(pairs, " ")
}

// With the public keys in the log, old signatures can be checked even after a trim.
func (o *Operator) logPublicKeys(ring string, versions []vaultkeys.KeyVersion) {
	for _, v := range versions {
		o.cfg.Logger.Info("keys: listed no longer", "ring", ring, "version", v.Version, "kid", v.KID, "created", v.CreatedAt, "public_key", v.PublicKey)
	}
}

// mayBeRepeated reports whether a request that failed may succeed if it is repeated: Vault was
// unavailable, or refused it (400) because another keeper or operator had just changed the ring.
func mayBeRepeated(err error) bool {
	return errors.Is(err, vaultapi.ErrUnavailable) || errors.Is(err, vaultapi.ErrBadRequest)
}

func versionRange(from, to int) string {
	if from == to {
		return fmt.Sprintf("version %d", from)
	}
	return fmt.Sprintf("versions %d to %d", from, to)
}
