package reconcile

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"signet/auditor/vaultlog"
	"signet/vaultkeys/vaultspec"
)

// vaultChanges evaluates requests that are outside the transit mounts and affect audit
// logging or access to Signet's keys
// (https://developer.hashicorp.com/vault/api-docs/system). Anything that `signet vault
// init` writes is legitimate.
type vaultChanges struct {
	cfg        *Config
	secondPass secondPass
	hashes     *hashCache
	replicas   *replicas
	findings   *findings
	operators  *operatorActions
	policies   *policyWrites

	writes map[string]*configWrite // by request ID
	// interruptions holds the times at which an audit device was disabled, or was enabled
	// while there was no other.
	interruptions []time.Time
}

// A configWrite is a request that writes one of Signet's policies, roles or mounts, or that
// enables an audit device or heads. It may or may not be legitimate.
type configWrite struct {
	finding   *Finding // reported unless the write is legitimate
	expected  bool     // matches what `signet vault init` writes
	setupOnly bool     // legitimate only before Signet's first signature
	salts     []salt   // one per audit device that hashed the body
	unhashed  bool     // some audit device logged the body unhashed

	// action is reported if the write is legitimate. It is nil if the write's own check lists it.
	action *operatorAction
}

// evaluate dispatches a request according to its path, which is relative to Signet's
// namespace.
func (v *vaultChanges) evaluate(ctx context.Context, e *vaultlog.Entry, path string) {
	rule := systemRuleOf(e, path)
	switch {
	case rule.note != "":
		v.operators.add(e, rule.note)
	case isRead(e) && rule.kind == "":
	case e.Target != vaultlog.NoTarget:
		v.evaluateTarget(e, path)
	case e.ConcernsLog:
		v.evaluateLog(ctx, e, path)
	case strings.HasPrefix(path, "auth/token/") || path == "sys/wrapping/unwrap":
		v.evaluateRootToken(e, path)
	case strings.HasPrefix(path, "sys/auth/") || strings.HasPrefix(path, "sys/mounts/auth/"): // Vault accepts both paths
		v.evaluateAuthMethod(e, path)
	case strings.HasPrefix(path, "sys/polic"):
		v.evaluatePolicy(e)
	case strings.HasPrefix(path, "auth/") && strings.HasSuffix(path, "/config"):
		v.evaluateAuthConfig(e, path)
	case strings.HasPrefix(path, "auth/"):
		v.evaluateRole(ctx, e, path)
	case strings.HasPrefix(path, "sys/mounts/"):
		v.evaluateMount(ctx, e, path)
	case strings.HasPrefix(path, "sys/audit/") && e.Operation != "delete":
		v.evaluateAuditDevice(ctx, e, path, rule.risk)
	case strings.EqualFold(path, headsHeaderPath) && rule.kind != "" && e.Operation != "delete":
		v.evaluateHeadsHeader(ctx, e, rule.risk)
	case e.Duplicate:
	case strings.HasPrefix(path, "sys/plugins/catalog/"):
		v.evaluatePlugin(e, path)
	case strings.HasPrefix(path, "sys/audit/"):
		v.addInterruption(e)
		v.findings.add(newFinding(rule.kind, e, rule.description))
	case rule.risk == rootGenerationRisk:
		v.evaluateKeyShare(e)
	case rule.kind != "":
		v.findings.add(newFinding(rule.kind, e, rule.description))
	}
}

// evaluateAuditDevice evaluates a request that enables an audit device. The new device logs
// the response but not the request itself. If the request was also logged, another device
// was already active, so there was no gap in logging.
func (v *vaultChanges) evaluateAuditDevice(ctx context.Context, e *vaultlog.Entry, path string, r risk) {
	w := v.writeFor(e, r.kind, r.description)
	body, _ := parseJSON(e.RequestData).(map[string]any)
	options, _ := body["options"].(map[string]any)
	if logRaw := options["log_raw"]; logRaw == nil {
		w.expected = true
	} else {
		v.compare(ctx, e, w, logRaw, "false", "False", "FALSE", "f", "F", "0") // the values that strconv.ParseBool reads as false
	}

	firstDevice := e.HasResponse && e.RequestTime.IsZero()
	switch {
	case e.Duplicate:
	case !w.expected:
		w.finding.Description = "a newly enabled audit device " + logRawProblem
	case firstDevice:
		v.addInterruption(e)
		w.setupOnly = true
	case e.RequestData == nil: // may have set log_raw
		v.findings.add(newExcludedFinding(e, "request", "an audit device was enabled"))
	default:
		v.operators.add(e, "enabled an additional audit device ("+strings.TrimPrefix(path, "sys/audit/")+")")
	}
}

// headsHeaderPath configures whether Vault logs heads. Vault ignores the case of the header.
const headsHeaderPath = "sys/config/auditing/request-headers/X-Correlation-Id"

// evaluateHeadsHeader evaluates a write to headsHeaderPath, which is legitimate only if hmac is
// known to be false. It adds no salt, so a value that cannot be checked remains a finding instead
// of becoming inconclusive, because hashing the header turns off the check of heads.
func (v *vaultChanges) evaluateHeadsHeader(ctx context.Context, e *vaultlog.Entry, r risk) {
	w := v.writeFor(e, r.kind, r.description+", and the auditor could not confirm that heads are logged unhashed (hmac=false)")
	if w.expected || !v.hashes.matches(ctx, parseJSON(e.RequestData), map[string]any{"hmac": false}) {
		return
	}
	w.expected = true
	// The copy that matched may be a second audit device's, which would otherwise get no note.
	matched := *e
	matched.Duplicate = false
	v.operators.add(&matched, "enabled heads in Vault's audit log (X-Correlation-Id)")
}

func (v *vaultChanges) addInterruption(e *vaultlog.Entry) {
	if len(v.interruptions) < maxFindings {
		v.interruptions = append(v.interruptions, e.Time)
	}
}

// evaluateKeyShare reports a key share that may have been the last one needed to generate a
// root token. The endpoint is unauthenticated, so anyone can send invalid shares.
func (v *vaultChanges) evaluateKeyShare(e *vaultlog.Entry) {
	var response struct { // these members are present even in a hashed log
		Complete *bool    `json:"complete"` // absent in Vault 2, which hashes the whole body
		Errors   []string `json:"errors"`   // failures are reported here, not in the entry's error field
	}
	readable := json.Unmarshal(e.ResponseData, &response) == nil
	switch {
	case readable && response.Errors != nil:
	case !readable || response.Complete == nil:
		v.findings.add(newFinding(RootTokenCreated, e, "a new Vault root token may have been generated; a key share was submitted, and the log does not show whether it was the last one needed"))
	case *response.Complete:
		v.findings.add(newFinding(RootTokenCreated, e, rootGenerationRisk.description))
	}
}

// evaluatePolicy collects a policy write. If `signet vault init` does not manage the policy
// (signet-key-operator, for example), the write is reported in a note, because the policy's
// text is hashed and could grant any access.
func (v *vaultChanges) evaluatePolicy(e *vaultlog.Entry) {
	name, stored := vaultlog.PolicyName(e.NonTransitPath)
	deployment := v.cfg.Filter.Name
	if !slices.Contains([]string{deployment.Issuer(), deployment.Keeper(), deployment.Auditor()}, name) {
		v.operators.add(e, "changed the policy "+cmp.Or(name, e.NonTransitPath))
		return
	}

	w := v.policies.byID[e.ID]
	if w == nil {
		const description = "one of Signet's policies was deleted, or differs from what `signet vault init` writes for this configuration"
		w = &policyWrite{configWrite: v.writeFor(e, PolicyChanged, description), policy: name}
		v.policies.byID[e.ID] = w
	}

	// A write that reaches only Vault's cache must not count as one that drops a key.
	if e.Operation == "delete" || !stored {
		return
	}

	v.addSalt(e, w.configWrite)
	body, _ := parseJSON(e.RequestData).(map[string]any)
	if text, ok := body["policy"].(string); ok && len(body) == 1 {
		w.texts = append(w.texts, text)
	}
}

// evaluateAuthConfig evaluates a change to an auth method's trusted keys or CA.
func (v *vaultChanges) evaluateAuthConfig(e *vaultlog.Entry, path string) {
	if v.usesAuthMethod(strings.TrimSuffix(path, "/config")) {
		v.operators.add(e, "changed which tokens or certificates can authenticate as Signet ("+path+")")
	}
}

// usesAuthMethod reports whether Signet authenticates with the given method, such as
// "auth/approle".
func (v *vaultChanges) usesAuthMethod(method string) bool {
	return slices.ContainsFunc(v.cfg.Roles, func(r vaultspec.Role) bool { return strings.HasPrefix(r.Path, method+"/") })
}

// evaluateRole evaluates changes to Signet's roles and ignores other auth paths.
func (v *vaultChanges) evaluateRole(ctx context.Context, e *vaultlog.Entry, requestPath string) {
	requestPath = strings.ToLower(requestPath) // Vault lowercases role names
	_, rest, found := strings.Cut(requestPath, "/role/")
	if !found {
		_, rest, _ = strings.Cut(requestPath, "/certs/") // the cert auth method
	}
	name, rest, _ := strings.Cut(rest, "/")

	ownRole := slices.ContainsFunc(v.cfg.Roles, func(r vaultspec.Role) bool { return r.Name == name })
	harmless := strings.HasSuffix(rest, "/lookup") || strings.HasSuffix(rest, "/destroy")
	if !ownRole || harmless {
		return
	}

	if rest == "secret-id" && e.Operation != "delete" {
		v.operators.add(e, "created a SecretID for "+name)
		return
	}
	atPath := func(r vaultspec.Role) bool { return r.Path == requestPath }
	if e.Operation == "delete" && slices.ContainsFunc(v.cfg.OtherRoles, atPath) {
		v.operators.add(e, "deleted the role "+requestPath+" (which Signet does not use)")
		return
	}

	w := v.writeFor(e, RoleChanged, "one of Signet's roles was changed or deleted, and may no longer match what `signet vault init` writes")
	roles := slices.Concat(v.cfg.Roles, v.secondPass.formerRoles)
	i := slices.IndexFunc(roles, atPath)
	if i < 0 {
		return
	}
	v.compare(ctx, e, w, parseJSON(e.RequestData), roles[i].Body)

	newAuthMethod := i < len(v.cfg.Roles) && v.secondPass.isBeforeSwitch(e.Time)
	if newAuthMethod {
		v.operators.add(e, "set up Signet's new role ("+requestPath+")")
		w.action = nil
		return
	}
	w.setupOnly = namesWorkload(roles[i])
}

// namesWorkload reports whether a role is bound to a workload, such as a Kubernetes service
// account. The configuration does not name the workload, so the expected body has a nil
// wildcard in its place and the binding cannot be verified. Writing such a role is
// therefore legitimate only before Signet signs with it.
func namesWorkload(role vaultspec.Role) bool {
	for _, value := range role.Body {
		if value == nil {
			return true
		}
	}
	return false
}

func (v *vaultChanges) evaluateEngine(e *vaultlog.Entry) {
	ownMount := e.Verb != "" && e.Mount == ""
	if e.ExternalPlugin && ownMount && !e.Duplicate {
		v.findings.aggregateRequest(MountChanged, requestOf(e), 1, "an external plugin handled requests for Signet's keys")
	}
}

// builtinPlugins lists the built-in Vault plugins that Signet uses to sign and to
// authenticate.
var builtinPlugins = []string{"transit", "approle", "cert", "jwt", "kubernetes"}

// evaluatePlugin evaluates a plugin registration. A registered plugin overrides the
// built-in plugin of the same name
// (https://developer.hashicorp.com/vault/api-docs/system/plugins-catalog).
func (v *vaultChanges) evaluatePlugin(e *vaultlog.Entry, requestPath string) {
	name := path.Base(requestPath) // the path may or may not include the plugin type
	if slices.Contains(builtinPlugins, name) && e.Operation != "delete" {
		v.findings.add(newFinding(MountChanged, e, "an external plugin was registered in place of Vault's built-in plugin "+name))
	}
}

// evaluateRootToken evaluates a request that creates, renews or unwraps a root token.
func (v *vaultChanges) evaluateRootToken(e *vaultlog.Entry, requestPath string) {
	switch {
	case e.Duplicate || !slices.Contains(e.Granted, "root"):
	case strings.HasPrefix(requestPath, "auth/token/renew"):
		v.findings.add(newFinding(RootTokenCreated, e, "an expiring Vault root token was renewed, and it has full access to Signet's keys"))
	case e.GrantedTTL > 0:
		v.operators.add(e, "created an expiring Vault root token")
	default:
		v.findings.add(newFinding(RootTokenCreated, e, "a non-expiring Vault root token was created, with full access to Signet's keys"))
	}
}

// evaluateAuthMethod evaluates changes to the auth methods that Signet uses.
func (v *vaultChanges) evaluateAuthMethod(e *vaultlog.Entry, path string) {
	path = strings.TrimPrefix(strings.TrimPrefix(path, "sys/mounts/"), "sys/")
	tuned := slices.ContainsFunc(v.cfg.Roles, func(role vaultspec.Role) bool { return tunes(path, "auth/"+methodOf(role)) })
	if e.Duplicate || (!tuned && !v.usesAuthMethod(path)) {
		return
	}
	switch {
	case e.Operation == "delete":
		v.findings.add(newFinding(MountChanged, e, "Signet's auth method was disabled, along with its roles"))
	case strings.Contains(string(e.RequestData), `"audit_non_hmac_re`): // matches audit_non_hmac_{request,response}_keys
		v.findings.add(newFinding(AuditDeviceChanged, e, "Vault was configured to log unhashed authentication data, such as SecretIDs"))
	case e.RequestData == nil && tuned:
		v.findings.add(newExcludedFinding(e, "request", "Signet's auth method was tuned"))
	}
}

func (v *vaultChanges) evaluateMount(ctx context.Context, e *vaultlog.Entry, requestPath string) {
	mount, tuned := strings.CutSuffix(strings.TrimPrefix(requestPath, "sys/mounts/"), "/tune")
	if mount != v.cfg.Filter.Mount && !tunes(requestPath, "sys/mounts/"+v.cfg.Filter.Mount) {
		return
	}
	w := v.writeFor(e, MountChanged, "Signet's transit mount was deleted, re-created, or tuned with settings that `signet vault init` does not write")
	switch {
	case tuned: // `signet vault init` tunes the mount so that signing inputs are logged unhashed
		v.compare(ctx, e, w, parseJSON(e.RequestData), map[string]any{"audit_non_hmac_request_keys": vaultspec.UnhashedRequestKeys})
	case e.Operation != "delete":
		w.expected = true
		w.setupOnly = true
	}
}

// tunes reports whether a request to path tunes mount. Vault ignores any segments between the
// mount's name and "tune".
func tunes(path, mount string) bool {
	return strings.HasPrefix(path, mount+"/") && strings.HasSuffix(path, "/tune")
}

// writeFor returns the configWrite for e, creating it unless another audit device has
// already logged the request.
func (v *vaultChanges) writeFor(e *vaultlog.Entry, kind Kind, description string) *configWrite {
	w := v.writes[e.ID]
	if w == nil {
		if e.RequestData == nil && e.Operation != "delete" && kind != AuditDeviceChanged {
			description += maybeExcluded
		}
		w = &configWrite{finding: newFinding(kind, e, description)}
		if kind != AuditDeviceChanged {
			w.action = newAction(e, "wrote "+e.Path+" as `signet vault init` does")
		}
		v.writes[e.ID] = w
	}
	return w
}

// compare marks w as expected if the written value equals one of the expected values.
func (v *vaultChanges) compare(ctx context.Context, e *vaultlog.Entry, w *configWrite, written any, expected ...any) {
	if e.Operation == "delete" {
		return
	}
	if slices.ContainsFunc(expected, func(want any) bool { return v.hashes.matches(ctx, written, want) }) {
		w.expected = true
	}
	v.addSalt(e, w)
}

// addSalt records how the audit device that logged e hashed the body of w.
func (v *vaultChanges) addSalt(e *vaultlog.Entry, w *configWrite) {
	if strings.Contains(string(e.RequestData), `"hmac-sha256:`) {
		w.salts = append(w.salts, saltOf(e))
	} else {
		w.unhashed = true
	}
}

// finish reports the illegitimate writes as findings, and the others as actions. firstSigned is the
// time of Signet's first signature.
func (v *vaultChanges) finish(ctx context.Context, firstSigned time.Time) error {
	if err := v.policies.evaluate(ctx); err != nil {
		return err
	}

	olderRecordsNote := v.replicas.describeMissingOlder() // if older records are missing, Signet may have signed earlier
	inOrder := func(a, b *configWrite) int {
		return cmp.Or(a.finding.Time.Compare(b.finding.Time), strings.Compare(a.finding.RequestID, b.finding.RequestID))
	}
	for _, w := range slices.SortedFunc(maps.Values(v.writes), inOrder) {
		beforeFirstSignature := w.finding.Time.Before(firstSigned)
		duringSetup := beforeFirstSignature && olderRecordsNote == ""
		switch {
		case w.expected && (duringSetup || !w.setupOnly):
			if w.action != nil {
				v.operators.addAction(w.action)
			}
			continue
		case w.expected && beforeFirstSignature:
			w.finding.Kind = NotEvaluated
			w.finding.Description = "this change is expected only before Signet's first signature, and the time of that signature is unknown because " + olderRecordsNote
		case !w.expected && !w.unhashed && w.salts != nil && !v.hashes.canResolve(ctx, w.finding.Time, w.salts...):
			w.finding.Kind = NotEvaluated
			w.finding.Description = "this change may match what `signet vault init` writes, but its values are hashed in the audit log, and they could not be checked because " + v.hashes.unresolvedReason()
		}
		v.findings.add(w.finding)
	}
	return nil
}
