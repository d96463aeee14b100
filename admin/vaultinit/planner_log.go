package vaultinit

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultspec"
)

// ownsLogEngine reports whether the revocation log is in the deployment's own KV engine. Any other
// engine may hold other teams' secrets, so it is neither created nor configured.
func (c *Config) ownsLogEngine() bool { return c.LogMount() == c.Name.RevocationMount() }

// logHead returns the path of the secret that a replica writes before it first becomes ready.
func (c *Config) logHead() string { return c.RevocationLog + "/head" }

// predatesLog reports whether a stored issuer policy has no rule for the log's engine. Its deployment
// counts as one that has run, because the replicas of release 0.21.0 wrote no [Config.logHead].
func (c *Config) predatesLog(issuerPolicy string) bool {
	return issuerPolicy != "" && !strings.Contains(issuerPolicy, `"`+c.LogMount()+"/")
}

// logEngineStep returns the step that mounts the revocation log's KV engine.
func (p *planner) logEngineStep(ctx context.Context) ([]step, error) {
	path := p.cfg.LogMount()
	var mounts map[string]mount
	if err := p.read(ctx, "sys/mounts", &mounts); err != nil {
		return nil, err
	}

	out := step{kind: "KV engine", name: path + "/", note: "revocation log"}
	existing, exists := mounts[path+"/"]
	switch {
	case exists && (existing.Type != "kv" || existing.Options["version"] != "2"):
		p.addProblem("the mount %s/ is not a KV engine of version 2: set vault.revocation_log to a path in another mount", path)
	case exists:
		p.hasLogEngine = true
	case p.cfg.ownsLogEngine():
		out.apply = p.mountLogEngine
	default:
		p.addProblem("vault.revocation_log names the mount %s/, which does not exist: enable it with `vault secrets enable -path=%[1]s kv-v2`, or remove the setting", path)
	}
	return []step{out}, nil
}

func (p *planner) mountLogEngine(ctx context.Context) error {
	return p.write(ctx, "sys/mounts/"+p.cfg.LogMount(), map[string]string{"type": "kv-v2", "description": "Signet"})
}

// logRules matches the issuer policy's rules for the log's directory and its engine's settings.
var logRules = regexp.MustCompile(`(?m)^path "(\S+/data/\S+)/\*" \{[^}]*\}\s*path "(\S+/config)"`)

// checkLogMove adds a problem if the stored issuer policy has the log in another directory. It
// then returns the path of that engine's settings, whose loss needs no problem of its own.
func (p *planner) checkLogMove(issuerPolicy string) (formerSettings string) {
	m := logRules.FindStringSubmatch(issuerPolicy)
	if m == nil || slices.Contains(pathsOf(issuerPolicy), p.cfg.LogSecrets()) {
		return ""
	}
	p.addProblem("this deployment's revocation log is in %s, which running replicas still use: restore vault.revocation_log; "+
		"to move the log, follow docs/operate/revocations.md#move-the-log, because `signet vault init --narrow-policies` stops each replica's logouts until it restarts", m[1])
	return m[2]
}

// logSteps returns the steps that configure the log's engine, and replace an unreadable log. They
// come last, because a new KV engine rejects requests for a moment.
func (p *planner) logSteps(ctx context.Context) ([]step, error) {
	var steps []step
	if p.cfg.ownsLogEngine() {
		settings, err := p.logSettingsStep(ctx)
		if err != nil {
			return nil, err
		}
		steps = append(steps, settings)
	}
	if !p.hasLogEngine {
		return steps, nil
	}

	log := revocationlog.New(revocationlog.Config{Vault: p.cfg.vault, Path: p.cfg.RevocationLog})
	out := step{kind: "revocation log", name: p.cfg.RevocationLog}
	switch err := log.Check(ctx); {
	case err == nil:
		return steps, nil
	case errors.Is(err, vaultapi.ErrPermissionDenied): // replicas report an unreadable log too
		out.optional, out.denied = true, true
		out.remedy = "give your token the revocation log's rules in operator.hcl, for " +
			p.cfg.LogSecrets() + " and " + revocationlog.MetadataPath(p.cfg.LogSecrets())
	case errors.Is(err, revocationlog.ErrRestorable):
		p.addProblem("%v", err)
	case errors.Is(err, revocationlog.ErrUnreadable):
		out.differs, out.apply, out.note = true, log.Replace, "unreadable; keeps what can be read"
		p.warnings = append(p.warnings, err.Error()+". Redis now has the only copy of the revocations that were lost, so back it up.")
	default:
		return nil, err
	}
	return append(steps, out), nil
}

func (p *planner) logSettingsStep(ctx context.Context) (step, error) {
	path := p.cfg.LogSettings()
	out := step{kind: "KV settings", name: path, note: "keeps no old versions"}
	if p.hasLogEngine {
		var settings vaultspec.KVSettings
		if _, err := p.find(ctx, path, &settings); err != nil {
			return out, err
		}
		if settings.MaxVersions == vaultspec.LogEngineSettings.MaxVersions && !settings.Deletes() {
			return out, nil
		}
		out.differs = true
	}
	out.apply = func(ctx context.Context) error { return p.write(ctx, path, vaultspec.LogEngineSettings) }
	return out, nil
}
