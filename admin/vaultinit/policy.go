package vaultinit

import (
	"embed"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"signet/vaultkeys"
	"signet/vaultkeys/mackeys"
	"signet/vaultkeys/transit"
)

// Policy is an ACL policy of Vault, written in HCL.
type Policy struct{ Name, Text string }

// matches reports whether text equals p's text, ignoring surrounding whitespace.
func (p Policy) matches(text string) bool {
	return strings.TrimSpace(text) == strings.TrimSpace(p.Text)
}

//go:embed templates/*.tmpl templates/released/*.tmpl
var templates embed.FS

var parsed = template.Must(template.ParseFS(templates, "templates/*.tmpl", "templates/released/*.tmpl"))

var (
	currentTemplates = []string{"issuer.hcl.tmpl", "keeper.hcl.tmpl", "auditor.hcl.tmpl"}
	// equivalentTemplates are released templates that differ from the current ones only in
	// comments. Run leaves their policies in place.
	equivalentTemplates = []string{"issuer.1.hcl.tmpl", "keeper.1.hcl.tmpl", "auditor.2.hcl.tmpl"}
	// outdatedTemplates are released templates with different rules. Run updates their policies.
	outdatedTemplates = []string{"auditor.1.hcl.tmpl"}
)

// Policies returns the policies for the issuer, the keeper and auditors, in this order. The files in deploy/vault
// are the policies for one ES256 ring and otherwise default settings.
func Policies(cfg Config) ([]Policy, error) {
	return render(cfg, currentTemplates...)
}

// KeyOperator returns the policy for people who change keys by `signet keys`.
func KeyOperator(cfg Config) (Policy, error) {
	policies, err := render(cfg, "key-operator.hcl.tmpl")
	if err != nil {
		return Policy{}, err
	}
	return policies[0], nil
}

// KnownPolicies returns every policy that `signet vault init` may have written for this deployment so far.
// `signet audit reconcile` compares them with the writes in Vault's audit log, which goes back to the
// first run. Earlier policies differ from those of [Policies] in two ways:
//
//   - They may lack rings and keys of jwts that operators have added since, see earlierLists.
//   - They may have the text of an earlier release. Whoever changes a template keeps the old one in
//     templates/released.
//
// The policy of [KeyOperator] is not among them, because it belongs to the operators once it is written.
//
// No earlier policy allows more than those of [Policies].
func KnownPolicies(cfg Config) (all []Policy, err error) {
	for _, rings := range earlierLists(cfg.Rings) {
		for _, jwts := range append(earlierLists(cfg.JWTs), nil) {
			earlier := cfg
			earlier.Rings = rings
			earlier.JWTs = jwts
			policies, err := render(earlier, slices.Concat(currentTemplates, equivalentTemplates, outdatedTemplates)...)
			if err != nil {
				return nil, err
			}
			all = append(all, policies...)
		}
	}
	return all, nil
}

// earlierLists returns a list, and what it may have been before operators added to it: any number of elements at one of its
// ends, or one in the middle. None is empty. All subsets would be too many, for Vault is asked for the hash of each policy.
func earlierLists[T any](list []T) (all [][]T) {
	if len(list) > 0 {
		all = append(all, list)
	}
	for i := len(list) - 1; i > 0; i-- {
		all = append(all, list[:i], list[i:])
		if i < len(list)-1 {
			all = append(all, slices.Concat(list[:i], list[i+1:]))
		}
	}
	return all
}

// The name of a template's file begins with the role that gets the policy, such as "issuer".
func render(cfg Config, files ...string) ([]Policy, error) {
	cfg.defaults()
	if err := cfg.check(); err != nil {
		return nil, fmt.Errorf("preparing Vault: %w", err)
	}
	all := make([]Policy, 0, len(files))
	for _, file := range files {
		role, _, _ := strings.Cut(file, ".")
		data := policyData{Name: string(cfg.Name) + "-" + role, Config: &cfg, Paths: transit.Paths{Mount: cfg.Mount}}
		var b strings.Builder
		if err := parsed.ExecuteTemplate(&b, file, data); err != nil {
			return nil, fmt.Errorf("rendering policy %s: %w", data.Name, err)
		}
		all = append(all, Policy{Name: data.Name, Text: b.String()})
	}
	return all, nil
}

type policyData struct {
	Name   string
	Config *Config
	transit.Paths
}

// lock is the part of a policy about one path. It allows only requests with the listed parameters and
// values.
type lock struct {
	Path   string
	Params []param
}

type param struct {
	name     string
	values   []string // the values that are allowed; nil = any value
	optional bool
}

// versions has the patterns that match every version number, as a string without leading zeros. "0" must
// not match, because Vault takes it for the latest version. A JSON number does not match either, because
// Vault compares a number only with numbers.
var versions = []string{"1*", "2*", "3*", "4*", "5*", "6*", "7*", "8*", "9*"}

func pinned() param { return param{name: "key_version", values: versions} }

func label(text string) []string {
	return []string{base64.StdEncoding.EncodeToString([]byte(text))}
}

// Locks returns the requests that the issuer may send to a ring. Packages signqueue and vaultkeys send these
// requests. Every parameter that decides how Vault signs has a fixed value.
//
// Signet signs in batches. If the ring has public keys, the policy also allows requests with a single
// "input", so that an operator can compare both kinds of requests. This gives the issuer no more rights.
// With an HS256 ring, the single input can only be [vaultkeys.KIDLabel]. Signet computes the kid of a
// version from the HMAC of this label.
func (d policyData) Locks(r vaultkeys.RingConfig) []lock {
	p := transit.ParamsOf(r.Algorithm, r.RSABits)
	batch := param{name: "batch_input", optional: true}
	if r.Algorithm.Symmetric() {
		return []lock{
			{Path: d.HMAC(r.Name), Params: []param{
				pinned(),
				{name: "algorithm", values: []string{p.HashAlgorithm}, optional: true},
				batch,
				{name: "input", values: label(vaultkeys.KIDLabel), optional: true},
			}},
			{Path: d.Verify(r.Name), Params: []param{
				{name: "hash_algorithm", values: []string{p.HashAlgorithm}},
				{name: "hmac", values: []string{"vault:v*"}},
				{name: "input"},
			}},
		}
	}
	params := []param{pinned()}
	add := func(name, value string) {
		if value != "" {
			params = append(params, param{name: name, values: []string{value}})
		}
	}
	add("marshaling_algorithm", p.MarshalingAlgorithm)
	add("hash_algorithm", p.HashAlgorithm)
	add("signature_algorithm", p.SignatureAlgorithm)
	add("salt_length", p.SaltLength)
	if p.Prehashed {
		add("prehashed", strconv.FormatBool(true))
	}
	return []lock{{Path: d.Sign(r.Name), Params: append(params, batch, param{name: "input", optional: true})}}
}

// The policy allows no other label than that of Signet's secret, because nothing else should be derived from
// this key.
func (d policyData) MACLock() lock {
	return lock{Path: d.HMAC(d.Config.MACKey), Params: []param{pinned(), {name: "input", values: label(mackeys.Label)}}}
}

// KeeperLocks returns the requests that the keeper may send to a ring, apart from rotations.
func (d policyData) KeeperLocks(ring string) []lock {
	return []lock{
		{Path: d.KeyConfig(ring), Params: []param{
			{name: "min_decryption_version", values: versions, optional: true},
			{name: "min_encryption_version", values: versions, optional: true},
		}},
		{Path: d.Trim(ring), Params: []param{{name: "min_available_version", values: versions}}},
	}
}

// KeyOperatorLocks returns the requests that a person may send to a ring by `signet keys`, apart from
// rotations. With an HS256 ring, there is one more than for the keeper, for the kids of its versions.
func (d policyData) KeyOperatorLocks(r vaultkeys.RingConfig) []lock {
	locks := d.KeeperLocks(r.Name)
	if r.Algorithm.Symmetric() {
		kids := lock{Path: d.HMAC(r.Name), Params: []param{pinned(), {name: "input", values: label(vaultkeys.KIDLabel)}}}
		locks = append(locks, kids)
	}
	return locks
}

func (l lock) Required() string {
	var names []string
	for _, p := range l.Params {
		if !p.optional {
			names = append(names, p.name)
		}
	}
	return quoted(names)
}

func (l lock) Allowed() string { return table(l.Params, func(p param) []string { return p.values }) }

// Denied forbids the empty string for every parameter with fixed values. Allowed is not enough, because
// Vault's policy check (vault/acl.go) splits a value at commas, and finds nothing to refuse in the empty
// string. Transit would then use its defaults: the latest version, SHA-256, PSS, or an input that is not
// hashed yet.
func (l lock) Denied() string {
	fixed := slices.DeleteFunc(slices.Clone(l.Params), func(p param) bool { return len(p.values) == 0 })
	return table(fixed, func(param) []string { return []string{""} })
}

func table(params []param, values func(param) []string) string {
	width := 0
	for _, p := range params {
		width = max(width, len(p.name))
	}
	var b strings.Builder
	for _, p := range params {
		fmt.Fprintf(&b, "    %-*s = %s\n", width+2, strconv.Quote(p.name), quoted(values(p)))
	}
	return b.String()
}

func quoted(list []string) string {
	out := make([]string, 0, len(list))
	for _, s := range list {
		out = append(out, strconv.Quote(s))
	}
	return "[" + strings.Join(out, ", ") + "]"
}
