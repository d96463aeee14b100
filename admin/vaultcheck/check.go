// Package vaultcheck sends requests to a Vault to check that the Vault is set up for Signet as
// docs/vault.md promises:
//
//   - Keys fit the configuration and cannot leave Vault.
//   - The issuer (the login of `signet serve`) can sign with a given key version, and do nothing else.
//   - The keeper (the login that rotates and retires keys) cannot sign.
//   - The clocks of this host and of Vault agree.
//   - Vault keeps an audit log, which has no secrets.
//
// Each finding names its remedy. The check changes nothing in Vault. If a request does no harm, the
// check sends it to see whether the login has the right. For harmful ones (rotate, export, delete) it
// asks Vault at sys/capabilities-self. The check judges only these two logins: it does not know who
// else has rights in Vault.
package vaultcheck

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"signet/admin/vaultinit"
	"signet/internal/finding"
	"signet/internal/shellword"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// Report has the findings of a run, in the fixed order of the checks.
type Report struct {
	Findings []finding.Finding `json:"findings"`
	Passed   int               `json:"passed"` // the number of checks without a finding
	Notes    []string          `json:"-"`      // remarks for people, which are no findings
}

// Config configures [Run].
type Config struct {
	// Issuer is a connection with the login of `signet serve`. Required.
	Issuer transit.ReadWriter
	// Keeper is a connection with the keeper's login; nil = the keeper is not checked.
	Keeper transit.ReadWriter
	// ConnectIssuer and ConnectKeeper return another connection with the credentials of Issuer and
	// Keeper. The check uses it to see whether the credentials are good for a second login; nil = no
	// second login is tried.
	ConnectIssuer, ConnectKeeper func() (transit.ReadWriter, error)
	// Operator is a connection with the login of a person who may read sys/audit (the policy
	// NAME-auditor is enough); nil = the audit devices are not checked, which is a finding.
	Operator transit.ReadWriter
	// Setup is the configuration of `signet vault init`, whose result is checked. Name, Mount, MACKey and
	// ConfigPath are required.
	Setup vaultinit.Config
	// WithoutSignatures has the check ask only for the right to sign. `signet serve` sets it, because each of
	// a replica's signatures has an issuance record, and those of the check have none.
	WithoutSignatures bool
	// ClockSkew is how far this host's clock may be from Vault's. Required.
	ClockSkew time.Duration
	// Now is the clock; nil = time.Now.
	Now func() time.Time
}

func (c *Config) defaults() {
	if c.Setup.Keeper.Method == "" {
		c.Setup.Keeper = c.Setup.Issuer
	}
	if c.Now == nil {
		c.Now = time.Now
	}
}

func (c *Config) vaultInit(flags string) string {
	return strings.TrimRight("`signet vault init --config "+shellword.Quote(c.Setup.ConfigPath)+" "+flags, " ") + "`"
}

// Run does all checks. It returns an error if Vault cannot be reached or does not answer. The
// report then has the findings up to that request.
func Run(ctx context.Context, cfg Config) (Report, error) {
	cfg.defaults()
	c := &check{cfg: &cfg, paths: transit.Paths{Mount: cfg.Setup.Mount}, keys: map[string]*transit.KeyData{}, fitsType: map[string]bool{}}
	for _, part := range []func(context.Context) error{c.checkIssuer, c.checkKeeper, c.checkMount, c.checkAuditDevices} {
		if err := part(ctx); err != nil {
			return c.report, err
		}
	}
	return c.report, nil
}

// Its methods return an error only if the run must end (see endsRun). All other errors of requests become
// findings.
type check struct {
	cfg      *Config
	paths    transit.Paths
	report   Report
	issuer   *identity                   // nil = Vault refuses its login
	keys     map[string]*transit.KeyData // the keys that the issuer could read, by name
	fitsType map[string]bool             // whether one of these keys has the type that the configuration needs
}

func (c *check) judge(passed bool, severity finding.Severity, where, problem, remedy string) {
	if passed {
		c.report.Passed++
		return
	}
	c.addFinding(severity, where, problem, remedy)
}

func (c *check) addFinding(severity finding.Severity, where, problem, remedy string) {
	c.report.Findings = append(c.report.Findings, finding.Finding{Severity: severity, Where: where, Problem: problem, Remedy: remedy})
}

// endsRun reports whether the run must end because of an error: Vault did not answer, or refuses even the
// token of a new login. If Vault's policy refuses a request, that is an answer, and the run continues.
//
// A refused login is an ErrUnavailable too. Callers that report it as a finding call [LoginRejected]
// before endsRun.
func endsRun(err error) bool {
	return errors.Is(err, vaultapi.ErrUnavailable) || errors.Is(err, vaultapi.ErrTokenInvalid)
}

// LoginRejected reports whether an error means that Vault refused a login.
func LoginRejected(err error) bool { return errors.Is(err, vaultapi.ErrLoginRejected) }

func (c *check) loginRemedy(who vaultinit.Identity) string {
	if who.Login.Workload() != "" { // the role names who may log in, and there are no credentials to write
		return fmt.Sprintf("%s lets the workload log in as %s, with --bound-audience AUDIENCE if its token has one; name that role under %s",
			c.cfg.vaultInit(who.Flag()), who.Login.Role(who.Policy), who.Setting)
	}
	return fmt.Sprintf("%s writes new credentials; name them under %s", c.cfg.vaultInit(who.Flag()), who.Setting)
}

type identity struct {
	vaultinit.Identity
	conn transit.ReadWriter
	self tokenData // zero = the token may not look itself up
}

// tokenData has those members of the answer of auth/token/lookup-self that are used here
// (https://developer.hashicorp.com/vault/api-docs/auth/token#lookup-a-token-self).
type tokenData struct {
	Accessor         string   `json:"accessor"`
	EntityID         string   `json:"entity_id"`
	Policies         []string `json:"policies"`
	IdentityPolicies []string `json:"identity_policies"`
	TTL              int64    `json:"ttl"` // seconds
	ExpireTime       *string  `json:"expire_time"`
}

func (d tokenData) policies() []string {
	return append(slices.Clone(d.Policies), d.IdentityPolicies...)
}

func (id *identity) root() bool { return slices.Contains(id.self.Policies, "root") }

// If connect is set, login also logs in a second time, to check that the credentials can be used more than once.
// The identity is nil if Vault refuses the login, so that nothing else can be checked with it.
func (c *check) login(ctx context.Context, who vaultinit.Identity, conn transit.ReadWriter, connect func() (transit.ReadWriter, error)) (*identity, error) {
	id := &identity{Identity: who, conn: conn}
	_, err := conn.Read(ctx, "auth/token/lookup-self", &id.self)
	switch {
	case LoginRejected(err):
		c.addFinding(finding.Fail, who.Name,
			fmt.Sprintf("Vault refuses the login of %s (%v), so nothing was checked with it", who.Setting, err), c.loginRemedy(who))
		return nil, nil //nolint:nilnil // the finding is the result
	case endsRun(err):
		return nil, err
	case err != nil:
		c.addFinding(finding.Unknown, who.Name,
			fmt.Sprintf("its token may not look itself up (%v), so its policies and its end were not checked", err), c.missingRightRemedy(id))
		return id, nil
	}
	c.judgeToken(id)
	if connect == nil {
		return id, nil
	}

	second, err := connect()
	if err != nil {
		return nil, err
	}
	// Only a refused login is a finding here. If Vault is down, the next request of the run shows that.
	if _, err := second.Read(ctx, "auth/token/lookup-self", nil); LoginRejected(err) {
		remedy := c.loginRemedy(who)
		if who.Login.Workload() == "" {
			remedy = fmt.Sprintf("`vault write %s secret_id_num_uses=0`, then %s", who.Login.Role(who.Policy), remedy)
		}
		c.addFinding(finding.Fail, who.Name,
			fmt.Sprintf("its credentials are good for one login only, and this check has used them up: Vault refuses the second one (%v), and Signet logs in again whenever its token ends",
				err),
			remedy)
	}
	return id, nil
}

func (c *check) judgeToken(id *identity) {
	c.judge(!id.root(), finding.Fail, id.Name, "its token is a root token, which may do everything; what it cannot do was not checked",
		fmt.Sprintf("%s makes an AppRole with the policy %s alone; name its credentials under %s", c.cfg.vaultInit(id.Flag()), id.Policy, id.Setting))
	if id.root() {
		return // a root token never expires, and its policies do not matter: more findings would only follow from this one
	}
	expires := id.self.TTL > 0 || id.self.ExpireTime != nil
	c.judge(expires, finding.Fail, id.Name, "its token never expires, so a stolen one is good for ever",
		fmt.Sprintf("%s makes an AppRole whose tokens live a day at most; name its credentials under %s", c.cfg.vaultInit(id.Flag()), id.Setting))
	if id.Name == "issuer" {
		c.judge(!slices.Contains(id.self.policies(), "default"), finding.Warn, id.Name,
			"its token has the policy default, which Vault renders anew for every request: that halves the rate of signatures",
			c.cfg.vaultInit("")+" takes it from the "+id.Login.Kind()+"; a token that is made otherwise wants no_default_policy=true")
	}
}

func refused(err error) bool { return errors.Is(err, vaultapi.ErrPermissionDenied) }

func (id *identity) policyNote() string {
	return "its policies: " + strings.Join(id.self.policies(), ", ")
}
