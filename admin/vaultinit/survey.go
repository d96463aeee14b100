package vaultinit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// step is one thing that Signet needs in Vault, such as a key, a policy or a role. It says whether the
// thing exists already, and has the write that creates or changes it.
//
//	            missing  differs  apply
//	present     false    false    nil
//	missing     true     false    nil
//	to create   false    false    set
//	to change   false    true     set
type step struct {
	kind, name string // as the report shows them, such as "key" and "transit/keys/web"
	note       string
	text       string // what a dry run prints: a policy, or its changed lines

	// isOptional says that Signet works without the thing. So a dry run does not count it, and Run goes on if Vault
	// does not let the operator's token read or write it.
	isOptional bool
	isDenied   bool // Vault has refused that

	differs bool
	missing bool // only an operator can create the thing
	apply   func(context.Context) error
}

// survey compares Vault with what the configuration needs, and plans the steps. It writes
// nothing itself.
type survey struct {
	cfg      *Config
	paths    transit.Paths
	policies []Policy

	// problems are the faults in Vault or in the configuration that only an operator can correct. The
	// survey continues after a problem, so that the operator sees all of them at once.
	problems []error

	sharesKeys     bool   // one of the keys existed before
	sharingWarning string // set if a new configuration joins an existing deployment

	// keyOwners maps the path of another deployment's key to the name of the issuer's policy that covers the
	// key; nil = not read yet.
	keyOwners map[string]string
}

// plan returns all steps, in the order in which they must be done.
func (s *survey) plan(ctx context.Context) ([]step, error) {
	var all []step
	for _, part := range []func(context.Context) ([]step, error){s.engineSteps, s.keySteps, s.policySteps, s.keyOperatorStep, s.loginSteps} {
		steps, err := part(ctx)
		if err != nil {
			return nil, errors.Join(append(s.problems, err)...)
		}
		all = append(all, steps...)
	}
	if err := s.checkSharing(ctx); err != nil {
		s.problems = append(s.problems, err)
	}
	return all, errors.Join(s.problems...)
}

func (s *survey) refuse(format string, args ...any) {
	s.problems = append(s.problems, fmt.Errorf(format, args...))
}

// If Vault does not find a path that every Vault has, the namespace does not exist, and nothing can be
// planned.
func (s *survey) read(ctx context.Context, path string, out any) error {
	if _, err := s.cfg.vault.Read(ctx, path, out); err != nil {
		return fmt.Errorf("looking at %s: %w", path, err)
	}
	return nil
}

func (s *survey) find(ctx context.Context, path string, out any) (bool, error) {
	err := s.read(ctx, path, out)
	if errors.Is(err, vaultapi.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

func (s *survey) write(ctx context.Context, path string, in any) error {
	_, err := s.cfg.vault.Write(ctx, path, in, nil)
	return err
}

// mount is an entry of sys/mounts or sys/auth.
type mount struct {
	Type   string `json:"type"`
	Config struct {
		RequestKeys []string `json:"audit_non_hmac_request_keys"`
		Lockout     struct {
			Disabled bool `json:"user_lockout_disable"`
		} `json:"user_lockout_config"`
	} `json:"config"`
}

// isMounted reports whether there is a mount at path, and adds a problem if it has another type than vaultType. table is
// sys/mounts or sys/auth, and setting is the setting in Signet's configuration that has the path.
func (s *survey) isMounted(ctx context.Context, table, path, vaultType, setting string) (bool, error) {
	var mounts map[string]mount
	if err := s.read(ctx, table, &mounts); err != nil {
		return false, err
	}
	existing, exists := mounts[path+"/"]
	if exists && existing.Type != vaultType {
		s.refuse("at %s/ there is %q, not %q: write another %s in the configuration", path, existing.Type, vaultType, setting)
	}
	return exists, nil
}

func (s *survey) engineSteps(ctx context.Context) ([]step, error) {
	engine, err := s.transitEngine(ctx)
	if err != nil {
		return nil, err
	}
	if !s.cfg.DedicatedMount {
		return []step{engine}, nil
	}
	log, err := s.readableLog(ctx)
	return []step{engine, log}, err
}

// If the path is not Vault's default, a new engine there is for Signet alone. So its requests are readable in
// the audit log from the start.
func (s *survey) transitEngine(ctx context.Context) (step, error) {
	out := step{kind: "transit engine", name: s.cfg.Mount + "/"}
	exists, err := s.isMounted(ctx, "sys/mounts", s.cfg.Mount, "transit", "vault.transit_mount")
	if err != nil || exists {
		return out, err
	}
	engine := map[string]any{"type": "transit", "description": "Signet"}
	if s.cfg.Mount != DefaultMount {
		out.note = "readable in Vault's audit log: " + strings.Join(ClearRequestKeys, ", ")
		engine["config"] = map[string]any{"audit_non_hmac_request_keys": ClearRequestKeys}
	}
	out.apply = func(ctx context.Context) error { return s.write(ctx, "sys/mounts/"+s.cfg.Mount, engine) }
	return out, nil
}

// ClearRequestKeys are the members of a request that Vault's audit log shows readably, and
// not hashed, if Signet alone uses the transit engine. "input" is a digest, or for Ed25519 and
// HMAC the JWS signing input. "reference" is the token's jti. None of them is a secret, and
// none is a signature
// (https://developer.hashicorp.com/vault/api-docs/system/mounts#tune-mount-configuration).
var ClearRequestKeys = []string{"input", "reference", "key_version"}

// The setting applies to every key of the transit engine, also to the keys of other teams. So the step is
// planned only with [Config.DedicatedMount].
func (s *survey) readableLog(ctx context.Context) (step, error) {
	path := "sys/mounts/" + s.cfg.Mount + "/tune"
	out := step{kind: "audit log", name: path, note: "readable: " + strings.Join(ClearRequestKeys, ", ")}
	var mounts map[string]mount
	if err := s.read(ctx, "sys/mounts", &mounts); err != nil {
		return out, err
	}
	readable := mounts[s.cfg.Mount+"/"].Config.RequestKeys
	wanted := slices.Clone(readable)
	for _, key := range ClearRequestKeys {
		if !slices.Contains(readable, key) {
			wanted = append(wanted, key)
		}
	}
	if len(wanted) > len(readable) {
		out.differs = true
		out.apply = func(ctx context.Context) error {
			return s.write(ctx, path, map[string][]string{"audit_non_hmac_request_keys": wanted})
		}
	}
	return out, nil
}
