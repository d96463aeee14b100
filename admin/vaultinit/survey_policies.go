package vaultinit

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"signet/vaultkeys/vaultapi"
)

func (s *survey) policySteps(ctx context.Context) ([]step, error) {
	hasKeysElsewhere, err := s.refuseNewKeys(ctx)
	if err != nil || hasKeysElsewhere { // then the policies lose paths only because the transit engine is another one
		return nil, err
	}
	equivalent, err := render(*s.cfg, equivalentTemplates...)
	if err != nil {
		return nil, err
	}
	var steps []step
	for _, p := range s.policies {
		stored, err := s.storedPolicy(ctx, p.Name)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(equivalent, func(e Policy) bool { return e.Name == p.Name && e.matches(stored) }) {
			p.Text = stored
		}
		steps = append(steps, s.policy(p, stored))
		lost := s.lostPaths(stored, p.Text)
		if len(lost) == 0 || s.cfg.NarrowPolicies {
			continue
		}
		if s.cfg.Fresh {
			s.refuse("Vault already has a deployment named %s, with other rings: for a service of its own run this again with --name NAME; for a replica of that one copy its directory",
				s.cfg.Name)
			return nil, nil // the same problem for each policy would not help
		}
		s.refuse("policy %s would lose %s, which another configuration or a running replica may need: "+
			"add the rings or `jwts` to this configuration; a second Signet beside another one wants a name of its own (`signet init --name`, or `name` in signet.yaml); and if they are of no use any more, run `signet vault init --narrow-policies`",
			p.Name, strings.Join(lost, ", "))
	}
	return steps, nil
}

// refuseNewKeys adds a problem if the deployment has its keys on another transit engine than the one that the
// configuration names, and reports whether that is so. The paths in the issuer's policy show where the
// deployment has its keys.
//
// [Config.NewKeys] allows new keys. With [Config.Fresh], policySteps adds another problem instead.
func (s *survey) refuseNewKeys(ctx context.Context) (hasKeysElsewhere bool, err error) {
	if s.cfg.NewKeys || s.cfg.Fresh {
		return false, nil
	}
	var mounts map[string]mount
	if err := s.read(ctx, "sys/mounts", &mounts); err != nil {
		return false, err
	}
	text, err := s.storedPolicy(ctx, s.cfg.Name.Issuer())
	if err != nil {
		return false, err
	}
	for _, path := range pathsOf(text) {
		former, _, isKey := strings.Cut(path, "/keys/")
		_, isMounted := mounts[former+"/"] // false after an operator has moved the engine to the new path
		if !isKey || !isMounted || former == s.cfg.Mount {
			continue
		}
		makeRoom := ""
		if _, taken := mounts[s.cfg.Mount+"/"]; taken {
			makeRoom = fmt.Sprintf(" (first move or disable what is at %s/ now)", s.cfg.Mount)
		}
		s.refuse("the keys of this deployment are at %[1]s/, and vault.transit_mount says %[2]s. New keys there would end all sessions, and verifiers would refuse the new tokens. "+
			"To move the keys, with all others of that engine, also those of other teams: `vault secrets move %[1]s/ %[2]s/`%[3]s, then `signet vault init --narrow-policies`, "+
			"then restart each replica and keeper with this configuration; nothing is signed until then. "+
			"To begin anew, or where other teams need the engine at %[1]s/: `signet vault init --new-keys`", former, s.cfg.Mount, makeRoom)
		return true, nil
	}
	return false, nil
}

// policy returns the step for a policy. stored is its text in Vault; "" = there is none.
func (s *survey) policy(p Policy, stored string) step {
	out := step{kind: "policy", name: p.Name}
	if p.matches(stored) {
		return out
	}
	out.apply = func(ctx context.Context) error {
		return s.write(ctx, "sys/policies/acl/"+p.Name, map[string]string{"policy": p.Text})
	}
	out.text = p.Text
	if stored != "" {
		out.differs = true
		out.note = "it was another text"
		out.text = changedLines(stored, p.Text)
	}
	return out
}

// keyOperatorStep returns the step that writes the policy for people who change keys, if there is none. Otherwise the
// policy belongs to the operators, and a note names the rings that it lacks.
func (s *survey) keyOperatorStep(ctx context.Context) ([]step, error) {
	p, err := KeyOperator(*s.cfg)
	if err != nil {
		return nil, err
	}
	out := step{kind: "policy", name: p.Name}
	stored, err := s.storedPolicy(ctx, p.Name)
	switch {
	case errors.Is(err, vaultapi.ErrPermissionDenied):
		out.isDenied = true
		out.text = p.Text
	case err != nil:
		return nil, err
	case stored == "":
		out = s.policy(p, stored)
	default:
		if lacking := s.lackingRings(stored); len(lacking) > 0 {
			out.note = "it is yours, and lacks blocks for " + strings.Join(lacking, ", ") + ": add them as in deploy/vault/key-operator.hcl"
		}
	}
	out.isOptional = true
	return []step{out}, nil
}

// lackingRings returns none if the policy is not in HCL, because then its paths are not known.
func (s *survey) lackingRings(policy string) (lacking []string) {
	var granted []*regexp.Regexp
	for _, pattern := range pathsOf(policy) {
		granted = append(granted, pathExpression(pattern))
	}
	if len(granted) == 0 {
		return nil
	}
	isLacking := func(path string) bool {
		return !slices.ContainsFunc(granted, func(paths *regexp.Regexp) bool { return paths.MatchString(path) })
	}
	for _, ring := range s.cfg.Rings {
		needed := []string{s.paths.Key(ring.Name), s.paths.Rotate(ring.Name)}
		for _, lock := range (policyData{Paths: s.paths}).KeyOperatorLocks(ring) {
			needed = append(needed, lock.Path)
		}
		if slices.ContainsFunc(needed, isLacking) {
			lacking = append(lacking, ring.Name)
		}
	}
	return lacking
}

// In a policy, "+" stands for a segment and "*" at the end for any rest
// (https://developer.hashicorp.com/vault/docs/concepts/policies#policy-syntax).
func pathExpression(pattern string) *regexp.Regexp {
	beginning, isPrefix := strings.CutSuffix(pattern, "*")
	expression := "^" + strings.ReplaceAll(regexp.QuoteMeta(beginning), `\+`, "[^/]+")
	if !isPrefix {
		expression += "$"
	}
	return regexp.MustCompile(expression)
}

// lostPaths leaves out two kinds of paths, which no replica of Signet needs:
//
//   - patterns, which an operator has added by hand, because Signet writes none
//   - with [Config.NewKeys], the paths of the former transit engine
func (s *survey) lostPaths(before, after string) []string {
	kept := pathsOf(after)
	return slices.DeleteFunc(pathsOf(before), func(path string) bool {
		isPattern := strings.ContainsAny(path, "*+")
		isOfFormerEngine := s.cfg.NewKeys && !strings.HasPrefix(path, s.cfg.Mount+"/")
		return slices.Contains(kept, path) || isPattern || isOfFormerEngine
	})
}

func (s *survey) storedPolicy(ctx context.Context, name string) (string, error) {
	var stored struct {
		Policy string `json:"policy"`
	}
	_, err := s.find(ctx, "sys/policies/acl/"+name, &stored)
	return stored.Policy, err
}

var policyPath = regexp.MustCompile(`(?m)^\s*path\s+"([^"]*)"`)

func pathsOf(policy string) []string {
	var paths []string
	for _, m := range policyPath.FindAllStringSubmatch(policy, -1) {
		paths = append(paths, m[1])
	}
	return paths
}
