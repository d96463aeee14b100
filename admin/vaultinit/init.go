// Package vaultinit prepares a Vault for Signet. It creates the transit engine and its keys, the
// least-privilege policies of deploy/vault, and the roles with which Signet logs in. There are three
// identities: the issuer signs tokens, the keeper rotates and retires keys, and auditors are people
// who check what was signed.
//
// `signet vault init` calls [Run] with an operator's token. It can run again at any time, and then
// changes only what differs from the configuration. It never rotates or deletes a key.
package vaultinit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"signet/admin/secretid"
	"signet/internal/deployment"
	"signet/internal/shellword"
	"signet/internal/transitname"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// DefaultMount is the path at which Vault mounts the transit engine by default.
const DefaultMount = "transit"

// Config configures [Run].
type Config struct {
	// Conn is the operator's connection. nil = Run only prints commands, which another team can run to
	// prepare a Vault that Signet has not used before.
	Conn secretid.Vault
	// Out is where the report is printed. Required.
	Out io.Writer

	// What Signet needs in Vault.

	Name   deployment.Name        // begins the names of policies and roles; "" = signet
	Mount  string                 // the path of the transit engine; "" = transit
	Rings  []vaultkeys.RingConfig // the keys that sign tokens, one at least; only name, algorithm and RSA bits are used
	JWTs   []JWTKey               // the keys that sign JWTs for other servers, from the section jwts
	MACKey string                 // the hmac key behind refresh tokens; "" = NAME-refresh
	// Issuer and Keeper say how the two log in. If Keeper has no method, the keeper uses the issuer's
	// method, provided that it is AppRole or that Keeper.Bound names the keeper's workload. Otherwise
	// the keeper gets no role.
	Issuer, Keeper Login
	// DedicatedMount says that Signet alone uses the transit engine. Run then sets Vault's audit log to
	// show [ClearRequestKeys] readably instead of hashed.
	DedicatedMount bool

	// What Run may do to a deployment that exists already.

	// NarrowPolicies allows Run to remove paths from an existing policy. Without it, Run returns an
	// error if a path would be removed, because another configuration of the same name may need it.
	NarrowPolicies bool
	// NewKeys allows Run to create new keys at Mount although the deployment has its keys on another
	// transit engine. The policies then lose the paths of the old keys.
	NewKeys bool
	// Fresh indicates a newly written configuration. If its keys already exist, Run fails
	// when a SecretID records an issuer other than IssuerURL, and warns otherwise.
	Fresh bool

	// The credentials that Run writes on this host.

	// CredentialsDir is the directory into which Run writes the issuer's role_id and a new secret_id.
	// Run creates it with mode 0700 if it does not exist. "" = the report only says how to get them.
	// KeeperCredentialsDir is the same for the keeper. It must be another directory, because whoever
	// reads both credentials can sign and also rotate keys.
	CredentialsDir, KeeperCredentialsDir string
	// Host is the name of the host that gets the credentials. Vault stores it with the secret ids;
	// "" = unknown.
	Host string
	// IssuerURL is the deployment's issuer. It is recorded in the metadata of new SecretIDs.
	IssuerURL string

	// How Run proceeds, and what the report says.

	// DryRun says to write nothing, and to print what would be done and what would change in the policies.
	DryRun bool
	// FailIfIncomplete says that a dry run returns [ErrIncomplete] if anything is still to be done.
	FailIfIncomplete bool
	// Confirm asks the operator whether to go on. Run prints its plan, calls Confirm, and ends with its
	// error if there is one. nil = Run prints no plan and starts at once.
	Confirm func() error
	// Brief leaves out the advice at the end of the report, on how to make the credentials of a host and to name them in
	// the configuration. A host that has them gets none in any case.
	Brief bool
	// ConfigPath and Address are Signet's configuration file and Vault's URL, as the advice shows them;
	// "" = the advice has placeholders.
	ConfigPath, Address string

	vault transit.ReadWriter // set by Run: Conn with read retries, or a command recorder
}

func (c *Config) defaults() {
	c.Name = cmp.Or(c.Name, deployment.Default)
	c.Mount = cmp.Or(strings.Trim(c.Mount, "/"), DefaultMount)
	c.MACKey = cmp.Or(strings.Trim(c.MACKey, "/"), c.Name.MACKey())
	c.Issuer.defaults()
	if c.Keeper.Method == "" && (c.Issuer.Method == AppRole || c.Keeper.Bound != "") {
		c.Keeper.Method = c.Issuer.Method
		c.Keeper.Mount = cmp.Or(c.Keeper.Mount, c.Issuer.Mount)
	}
	if c.Keeper.Method != "" {
		c.Keeper.defaults()
	}
}

// Names must have no characters with a meaning in a policy's HCL.
func (c *Config) check() error {
	if c.CredentialsDir != "" && filepath.Clean(c.CredentialsDir) == filepath.Clean(c.KeeperCredentialsDir) {
		return errors.New("issuer and keeper need a credentials directory each: whoever reads both can sign and rotate")
	}
	var problems []error
	refuse := func(format string, args ...any) { problems = append(problems, fmt.Errorf(format, args...)) }
	if !transitname.Mount(c.Mount) {
		refuse("transit mount %q is not a path of letters, digits, '_', '.' and '-'", c.Mount)
	}
	if !c.Name.Valid() {
		refuse("name %q is not lower-case letters, digits, '_' and '-'", c.Name)
	}
	for _, id := range c.Identities() {
		if id.Login.Method == "" {
			continue
		}
		if err := id.Login.check(); err != nil {
			refuse("%s: %w", id.Policy, err)
		}
		if id.dir != "" && id.Login.Method != AppRole {
			refuse("%s logs in by %s and so has no credentials that could be written: leave the directory out", id.Policy, id.Login.Method)
		}
	}
	if len(c.Rings) == 0 {
		refuse("there is no key ring: name at least one in the configuration")
	}
	if c.Issuer.Bound != "" && c.Issuer.Bound == c.Keeper.Bound && c.Issuer.Mount == c.Keeper.Mount {
		refuse("issuer and keeper are one workload, which could both sign and rotate: give the keeper one of its own")
	}
	seen := map[string]bool{}
	for _, k := range c.Keys() {
		switch {
		case !transitname.Key(k.Name):
			refuse("key name %q is not letters, digits, '_' and '-'", k.Name)
		case k.Params.KeyType == "":
			refuse("ring %s: %q is not an algorithm that Signet signs with", k.Name, k.Algorithm)
		case seen[k.Name]:
			refuse("key name %s is used twice: one transit key has one use", k.Name)
		}
		seen[k.Name] = true
	}
	return errors.Join(problems...)
}

// Run prepares Vault. If it finds problems that only an operator can solve, such as a key that can leave
// Vault, it returns them all in one error and writes nothing. If a write fails, Run can be called again, and
// then makes only the steps that are left.
func Run(ctx context.Context, cfg Config) error {
	cfg.defaults()
	policies, err := Policies(cfg)
	if err != nil {
		return err
	}
	if cfg.Conn == nil {
		return cfg.printCommands(ctx, policies)
	}
	// Run reads some things right after it has created them, when a standby may not know them yet.
	cfg.vault = &ReadAfterWriteClient{ReadWriter: cfg.Conn, created: map[string]time.Time{}}

	s := survey{cfg: &cfg, paths: transit.Paths{Mount: cfg.Mount}, policies: policies}
	steps, err := s.plan(ctx)
	if err != nil {
		return fmt.Errorf("preparing Vault: %w", err)
	}
	if cfg.Confirm != nil && !cfg.DryRun {
		if err := cfg.confirm(ctx, &s, steps); err != nil {
			return err
		}
	}

	r := &report{out: cfg.Out, dry: cfg.DryRun}
	if err := r.carryOut(ctx, steps); err != nil {
		return err
	}
	if err := cfg.credentials(ctx, r); err != nil {
		return err
	}
	if err := cfg.publish(ctx, r); err != nil {
		return err
	}

	if advice := cfg.Issuer.LockoutAdvice(ctx, cfg.vault); advice != "" {
		r.line("\nNote: %s", advice)
	}
	if s.sharingWarning != "" {
		r.line("\n%s", s.sharingWarning)
	}
	if !cfg.Brief && !cfg.Issuer.hasCredentials() {
		r.advice(&cfg)
	}
	if r.err != nil {
		return r.err
	}
	if cfg.DryRun && cfg.FailIfIncomplete && r.incomplete {
		return ErrIncomplete
	}
	return nil
}

// ErrIncomplete is the error of a dry run with [Config.FailIfIncomplete] if anything is still to be done.
var ErrIncomplete = errors.New("something is missing in Vault, or to be changed")

func (c *Config) confirm(ctx context.Context, s *survey, steps []step) error {
	r := &report{out: c.Out, dry: true}
	for _, step := range steps {
		if step.apply != nil {
			r.step(step)
		}
	}
	if err := c.credentials(ctx, r); err != nil {
		return err
	}
	if s.sharingWarning != "" {
		r.line("\n%s", s.sharingWarning)
	}
	return c.Confirm()
}

type report struct {
	out        io.Writer
	dry        bool
	incomplete bool // the report has a step that was not "present"
	err        error
}

func (r *report) carryOut(ctx context.Context, steps []step) error {
	for _, step := range steps {
		if step.apply != nil && !r.dry {
			err := step.apply(ctx)
			step.isDenied = step.isOptional && errors.Is(err, vaultapi.ErrPermissionDenied)
			if err != nil && !step.isDenied {
				return fmt.Errorf("%s %s: %w", step.kind, step.name, err)
			}
		}
		r.step(step)
	}
	if r.dry {
		r.texts(steps)
	}
	return nil
}

// line keeps an error in r.err, so that callers need not check each line.
func (r *report) line(format string, args ...any) {
	if _, err := fmt.Fprintf(r.out, format+"\n", args...); err != nil && r.err == nil {
		r.err = fmt.Errorf("printing the report: %w", err)
	}
}

func (r *report) step(s step) {
	result := s.result(r.dry)
	if result != "present" && !s.isOptional {
		r.incomplete = true
	}
	note := s.note
	if s.isDenied {
		note = "your token has no right to it: give it the operator.hcl of this release, or have an administrator write what --dry-run prints"
	}
	name := s.name
	if note != "" {
		name += " (" + note + ")"
	}
	r.item(result, s.kind, name)
}

func (s *step) result(dry bool) string {
	switch {
	case s.isDenied:
		return "not allowed"
	case s.missing:
		return "missing"
	case s.apply == nil:
		return "present"
	case s.differs && dry:
		return "would change"
	case s.differs:
		return "changed"
	case dry:
		return "would make"
	}
	return "made"
}

func (r *report) texts(steps []step) {
	for _, step := range steps {
		if step.text != "" {
			r.line("\n# ---- %s %s ----\n%s", step.kind, step.name, step.text)
		}
	}
}

func (r *report) item(result, kind, name string) { r.line("%-12s %-14s %s", result, kind, name) }

func (r *report) advice(c *Config) {
	identities := c.Identities()
	issuer := identities[0]
	keeper := identities[1]
	if issuer.Login.Method == AppRole {
		role, secret := issuer.files()
		if issuer.dir == "" {
			path := issuer.Login.Role(issuer.Policy)
			r.line("\nOn each host that runs Signet and has no credentials yet, as its user, with a token that may use the role:\n")
			r.line("  umask 077; mkdir -p %s", shellword.Quote(filepath.Dir(secret)))
			r.line("  vault read  -field=role_id %s/role-id > %s", path, shellword.Quote(role))
			r.line("  vault write -f -field=secret_id %s/secret-id > %s", path, shellword.Quote(secret))
		}
		r.configuration(c, role, secret)
	}
	if keeper.Login.Method == AppRole {
		role, secret := keeper.files()
		r.line("\nand, where keys shall be rotated and retired by themselves (`signet keeper`, or `signet serve` itself):\n")
		r.line("keeper:\n  vault:")
		r.auth("    ", keeper.Login.Mount, role, secret)
	}
	r.line("")
	if keeper.Login.Method != "" {
		r.line("The %s %s is another identity, which rotates and cannot sign. A host that has its credentials and the\nissuer's can do both: keep them apart where that matters.",
			keeper.Login.Kind(), keeper.Policy)
	}
	r.line("An auditor logs in as a person; give that login the policy %s.", c.Name.Auditor())
	r.line("When a key has leaked, `signet keys revoke` needs a token with the policy %s.", c.Name.KeyOperator())
}

func (r *report) auth(indent, mount, role, secret string) {
	r.line("%sauth:\n%s  method: approle", indent, indent)
	if mount != AppRole {
		r.line("%s  mount: %s", indent, mount)
	}
	r.line("%s  role_id: {file: %s}\n%s  secret_id: {file: %s}", indent, role, indent, secret)
}

func (r *report) configuration(c *Config, role, secret string) {
	address := cmp.Or(c.Address, "https://vault.example.com:8200")
	r.line("\nIn %s:\n", cmp.Or(c.ConfigPath, "signet.yaml"))
	if c.Name != deployment.Default {
		r.line("name: %s", c.Name)
	}
	r.line("vault:\n  address: %s", address)
	if strings.HasPrefix(address, "http:") {
		r.line("  insecure: true")
	}
	r.line("  transit_mount: %s", c.Mount)
	r.auth("  ", c.Issuer.Mount, role, secret)
	if c.MACKey != c.Name.MACKey() {
		r.line("refresh:\n  mac_key: %s", c.MACKey)
	}
}
