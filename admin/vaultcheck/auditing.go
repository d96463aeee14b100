package vaultcheck

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"signet/internal/finding"
	"signet/vaultkeys/vaultapi"
)

// mountData is the answer to a read of sys/internal/ui/mounts/:path
// (https://developer.hashicorp.com/vault/api-docs/system/internal-ui-mounts). The two lists have the
// members of requests and responses that Vault's audit log shows readably. All others are hashed in it.
type mountData struct {
	Config struct {
		RequestKeys  []string `json:"audit_non_hmac_request_keys"`
		ResponseKeys []string `json:"audit_non_hmac_response_keys"`
	} `json:"config"`
}

// checkMount checks that the audit log shows no secrets of the transit engine readably. The issuer can
// read the settings, because Vault shows them to every token with a right on the mount. If the issuer's
// request fails, checkMount tries the operator's login.
func (c *check) checkMount(ctx context.Context) error {
	path := "sys/internal/ui/mounts/" + c.cfg.Setup.Mount
	where := "sys/mounts/" + c.cfg.Setup.Mount + "/tune"
	var m mountData
	_, err := c.cfg.Issuer.Read(ctx, path, &m)
	mayHelp := err != nil && !errors.Is(err, vaultapi.ErrNotFound) // no login finds a mount that does not exist
	if mayHelp && c.cfg.Operator != nil {
		_, err = c.cfg.Operator.Read(ctx, path, &m)
	}
	// A refused login does not end the run. It is reported below, like every other error.
	if !LoginRejected(err) && endsRun(err) {
		return err
	}
	if err != nil {
		c.addFinding(finding.Unknown, where, fmt.Sprintf("it could not be read (%v), so whether the audit log holds secrets was not checked", err),
			"check again when the findings above are mended, or with an operator's token in VAULT_TOKEN")
		return nil
	}

	// In a response, "hmac" is the secret behind refresh tokens: Vault derives the secret as an HMAC. The
	// signatures of tokens are in "batch_results", and "signature" is the answer to a single request.
	c.judgeLogSetting(where, "audit_non_hmac_response_keys", m.Config.ResponseKeys,
		leak{
			members: []string{"hmac"}, what: "the secret behind refresh tokens",
			then: "log everybody out, for the log has held that secret (docs/vault.md)",
		},
		leak{members: []string{"batch_results", "signature"}, what: signatures, then: expire})
	// In a request, "hmac" is the signature of an HS256 token that Vault is asked to verify.
	c.judgeLogSetting(where, "audit_non_hmac_request_keys", m.Config.RequestKeys,
		leak{members: []string{"hmac"}, what: signatures, then: expire})
	return nil
}

// leak describes which secret the audit log contains if it shows one of the members readably.
type leak struct {
	members []string
	what    string // the secret that the log contains, for the finding
	then    string // what to do about the log that was already written, for the remedy
}

// A token consists of a signing input and its signature. The signing input is no secret. With Ed25519 and
// HMAC, the audit log may show the signing input too, as the "input" of the request. So whoever reads a
// signature in the log can put together the whole token.
const (
	signatures = "signatures, and with what was signed each is a whole token"
	expire     = "keep that log like the tokens until they have expired, or revoke the versions that signed them (docs/vault.md)"
)

// judgeLogSetting judges a setting of the mount, which lists the members that the audit log shows readably.
// It adds a finding for each leak. The remedy for a leak overwrites the setting, so it leaves out the members
// of all leaks. Otherwise the remedy for one leak would bring back the members of another one.
func (c *check) judgeLogSetting(where, setting string, members []string, leaks ...leak) {
	harmless := slices.Clone(members)
	for _, leak := range leaks {
		harmless = slices.DeleteFunc(harmless, leak.has)
	}
	for _, leak := range leaks {
		found := slices.DeleteFunc(slices.Clone(members), func(member string) bool { return !leak.has(member) })
		c.judge(len(found) == 0, finding.Fail, where,
			fmt.Sprintf("%s has %s, so Vault's audit log holds %s", setting, join(found), leak.what),
			fmt.Sprintf("`vault write %s %s=%s`; then %s", where, setting, strings.Join(harmless, ","), leak.then))
	}
}

func (l leak) has(member string) bool { return slices.Contains(l.members, member) }

// device is an audit device in the answer to a read of sys/audit
// (https://developer.hashicorp.com/vault/api-docs/system/audit).
type device struct {
	Options map[string]string `json:"options"`
}

// AuditDevices is where the findings about all of Vault's audit devices are.
const AuditDevices = "sys/audit"

// checkAuditDevices checks that Vault has an audit device, and that no device logs secrets
// unhashed. Only an operator may read the list.
func (c *check) checkAuditDevices(ctx context.Context) error {
	notChecked := func(why, remedy string) {
		c.addFinding(finding.Unknown, AuditDevices, why+", so whether Vault keeps an audit log, and one without secrets, was not checked", remedy)
	}
	if c.cfg.Operator == nil {
		notChecked("only an operator may read it, and there is no operator's token",
			"check with an operator's token in VAULT_TOKEN; the policy "+c.cfg.Setup.Name.Auditor()+" is enough")
		return nil
	}
	var devices map[string]device
	_, err := c.cfg.Operator.Read(ctx, AuditDevices, &devices)
	switch {
	case LoginRejected(err):
		notChecked(fmt.Sprintf("Vault refuses the operator's token (%v)", err), "set VAULT_TOKEN to one that is good, or run `vault login`")
		return nil
	case endsRun(err):
		return err
	case err != nil:
		notChecked(fmt.Sprintf("the operator's token may not read it (%v)", err),
			"use a token with the policy "+c.cfg.Setup.Name.Auditor()+"; with vault.namespace, one of the root namespace, which alone has audit devices")
		return nil
	}
	c.judge(len(devices) > 0, finding.Warn, AuditDevices, "no audit device is enabled, so nobody can tell what was signed",
		"`vault audit enable file file_path=/var/log/vault/audit.log` (OpenBao: in the server's configuration), and a second one: Vault blocks when its last one cannot write")
	for _, path := range slices.Sorted(maps.Keys(devices)) {
		logsRaw, _ := strconv.ParseBool(devices[path].Options["log_raw"]) // false if the option is not set
		c.judge(!logsRaw, finding.Fail, AuditDevices+"/"+path, "log_raw is set, so Vault's audit log holds tokens and the secret behind refresh tokens",
			fmt.Sprintf("enable a device without log_raw, then `vault audit disable %s`; then log everybody out, for the log has held that secret (docs/vault.md)",
				path))
	}
	return nil
}
