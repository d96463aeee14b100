package vaultspec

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
	"signet/vaultkeys/transitparams"
)

// A Policy is a Vault ACL policy in HCL.
type Policy struct{ Name, Text string }

// Matches reports whether text equals p's text, ignoring surrounding whitespace.
func (p Policy) Matches(text string) bool {
	return strings.TrimSpace(text) == strings.TrimSpace(p.Text)
}

// Rule returns the block of p that applies to exactly the given path, or "" if there is
// none. It relies on the layout of this package's templates.
func (p Policy) Rule(path string) string {
	start := "path " + strconv.Quote(path) + " {\n"
	const end = "\n}\n"
	_, rest, found := strings.Cut(p.Text, "\n"+start)
	if !found {
		return ""
	}
	body, _, _ := strings.Cut(rest, end)
	return start + body + end
}

//go:embed templates/*.tmpl templates/released/*.tmpl
var templates embed.FS

var policyTemplates = template.Must(template.ParseFS(templates, "templates/*.tmpl", "templates/released/*.tmpl"))

var (
	currentTemplates = []string{"issuer.hcl.tmpl", "keeper.hcl.tmpl", "auditor.hcl.tmpl"}
	// releasedTemplates render the policies that earlier releases wrote to Vault.
	releasedTemplates = []string{"issuer.2.hcl.tmpl", "issuer.1.hcl.tmpl", "keeper.1.hcl.tmpl", "auditor.2.hcl.tmpl", "auditor.1.hcl.tmpl"}
)

// Policies returns the issuer, keeper and auditor policies, in that order. The files in
// deploy/vault contain its output for one ES256 ring and the default settings.
func Policies(spec Spec) ([]Policy, error) {
	return render(spec, currentTemplates...)
}

// KeyOperatorPolicy returns the policy for operators who run `signet keys`.
func KeyOperatorPolicy(spec Spec) (Policy, error) {
	policies, err := render(spec, "key-operator.hcl.tmpl")
	if err != nil {
		return Policy{}, err
	}
	return policies[0], nil
}

// KeyOperatorWrites returns the paths of a ring that the [KeyOperatorPolicy] allows writing
// to. The policy also allows reading the ring's key.
func KeyOperatorWrites(paths transit.Paths, ring vaultkeys.RingConfig) []string {
	all := []string{paths.Rotate(ring.Name)}
	for _, r := range (policyData{Paths: paths}).KeyOperatorRules(ring) {
		all = append(all, r.Path)
	}
	return all
}

// render executes the named template files. Each file name begins with the role that the
// policy is for, such as "issuer".
func render(spec Spec, files ...string) ([]Policy, error) {
	spec.SetDefaults()
	if err := spec.Validate(); err != nil {
		return nil, fmt.Errorf("preparing Vault: %w", err)
	}
	all := make([]Policy, 0, len(files))
	for _, file := range files {
		role, _, _ := strings.Cut(file, ".")
		data := policyData{Name: string(spec.Name) + "-" + role, Spec: &spec, Paths: transit.Paths{Mount: spec.Mount}}
		var b strings.Builder
		if err := policyTemplates.ExecuteTemplate(&b, file, data); err != nil {
			return nil, fmt.Errorf("rendering policy %s: %w", data.Name, err)
		}
		all = append(all, Policy{Name: data.Name, Text: b.String()})
	}
	return all, nil
}

type policyData struct {
	Name string
	Spec *Spec
	transit.Paths
}

// A rule allows writes to one path, and restricts them to the listed parameters and values.
type rule struct {
	Path   string
	Params []param
	// Forbidden lists parameters that are denied even if another policy allows them.
	Forbidden []string
}

type param struct {
	name     string
	values   []string // allowed values; nil allows any value
	optional bool
}

// versionPatterns matches any version number that is sent as a string without leading
// zeros. The patterns must not match "0", which selects the latest version. They do not
// match JSON numbers either, because Vault compares numbers only with other numbers.
var versionPatterns = []string{"1*", "2*", "3*", "4*", "5*", "6*", "7*", "8*", "9*"}

func versionParam() param { return param{name: "key_version", values: versionPatterns} }

func labelValues(text string) []string {
	return []string{base64.StdEncoding.EncodeToString([]byte(text))}
}

// IssuerRules returns the rules for the requests that the signqueue and vaultkeys packages
// send to a ring. Every parameter that affects how Vault signs is restricted to fixed
// values.
//
// Signet signs in batches. For asymmetric rings, the rules also allow a request with a
// single "input". This grants no additional access, and it lets an operator compare the two
// request forms. For HS256, the only "input" that transit/hmac may receive outside a batch
// is [vaultkeys.KIDLabel], whose HMAC yields the kid of a key version.
func (d policyData) IssuerRules(r vaultkeys.RingConfig) []rule {
	p := transitparams.Of(r.Algorithm, r.RSABits)
	batch := param{name: "batch_input", optional: true}
	if r.Algorithm.Symmetric() {
		return []rule{
			{
				Path: d.HMAC(r.Name),
				Params: []param{
					versionParam(),
					{name: "algorithm", values: []string{p.HashAlgorithm}, optional: true},
					batch,
					{name: "input", values: labelValues(vaultkeys.KIDLabel), optional: true},
				},
			},
			{
				Path: d.Verify(r.Name),
				Params: []param{
					{name: "hash_algorithm", values: []string{p.HashAlgorithm}},
					{name: "hmac", values: []string{"vault:v*"}},
					{name: "input"},
				},
			},
		}
	}

	params := []param{versionParam()}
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

	sign := rule{Path: d.Sign(r.Name), Params: append(params, batch, param{name: "input", optional: true})}
	if r.Algorithm.PostQuantum() {
		// With these parameters, OpenBao signs a precomputed hash (external mu), so its
		// audit log would not show what was signed.
		sign.Forbidden = []string{"prehashed", "hash_algorithm"}
	}
	return []rule{sign}
}

// MACRule returns the rule for the refresh token MAC key. It allows only Signet's key
// derivation label as input, because nothing else should be derived from that key.
func (d policyData) MACRule() rule {
	return rule{Path: d.HMAC(d.Spec.MACKey), Params: []param{versionParam(), {name: "input", values: labelValues(mackeys.Label)}}}
}

// KeeperRules returns the keeper's rules for a ring, excluding the rule for rotation.
func (d policyData) KeeperRules(ring string) []rule {
	return []rule{
		{
			Path: d.KeyConfig(ring),
			Params: []param{
				{name: "min_decryption_version", values: versionPatterns, optional: true},
				{name: "min_encryption_version", values: versionPatterns, optional: true},
			},
		},
		{Path: d.Trim(ring), Params: []param{{name: "min_available_version", values: versionPatterns}}},
	}
}

// KeyOperatorRules returns the rules that `signet keys` needs for a ring, excluding the
// rule for rotation. They consist of the keeper's rules and, for HS256, a rule for deriving
// kids.
func (d policyData) KeyOperatorRules(r vaultkeys.RingConfig) []rule {
	rules := d.KeeperRules(r.Name)
	if r.Algorithm.Symmetric() {
		kidRule := rule{Path: d.HMAC(r.Name), Params: []param{versionParam(), {name: "input", values: labelValues(vaultkeys.KIDLabel)}}}
		rules = append(rules, kidRule)
	}
	return rules
}

func (r rule) Required() string {
	var names []string
	for _, p := range r.Params {
		if !p.optional {
			names = append(names, p.name)
		}
	}
	return quoteList(names)
}

func (r rule) Allowed() string {
	return formatParams(r.Params, func(p param) []string { return p.values })
}

// Denied returns the entries of the rule's denied_parameters block, which deny the empty
// string for every parameter that has fixed values. Listing the allowed values is not
// enough, because Vault (vault/acl.go) splits a value at commas and checks each part, so an
// empty value always passes. The transit engine would then use the parameter's default: the
// latest version, SHA-256, PSS or unhashed input.
func (r rule) Denied() string {
	fixed := slices.DeleteFunc(slices.Clone(r.Params), func(p param) bool { return len(p.values) == 0 })
	for _, name := range r.Forbidden {
		fixed = append(fixed, param{name: name})
	}
	return formatParams(fixed, func(p param) []string {
		if len(p.values) == 0 {
			return nil // an empty list denies every value
		}
		return []string{""}
	})
}

func formatParams(params []param, values func(param) []string) string {
	width := 0
	for _, p := range params {
		width = max(width, len(p.name))
	}
	var b strings.Builder
	for _, p := range params {
		fmt.Fprintf(&b, "    %-*s = %s\n", width+2, strconv.Quote(p.name), quoteList(values(p)))
	}
	return b.String()
}

func quoteList(list []string) string {
	out := make([]string, 0, len(list))
	for _, s := range list {
		out = append(out, strconv.Quote(s))
	}
	return "[" + strings.Join(out, ", ") + "]"
}
