package vaultinit

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"signet/admin/secretid"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// printCommands prints a shell script that prepares a Vault that Signet has not used before. The script is
// for another team, which administers Vault and gets the script by mail or in a ticket.
//
// printCommands plans the steps and carries them out as [Run] does, but with a [commandRecorder] in place of
// Vault. The recorder turns each write into a command.
//
// c is Run's own copy of the configuration, and Run ends after printCommands. So printCommands may change c.
func (c *Config) printCommands(ctx context.Context, policies []Policy) error {
	// authMethods is the recorder's answer to a read of sys/auth.
	authMethods := map[string]mount{}
	vault := &commandRecorder{keptPolicy: c.Name.KeyOperator(), stored: map[string]any{
		// The survey reads these paths, which exist in every Vault.
		"sys/mounts": struct{}{},
		"sys/policy": struct{}{},
		"sys/auth":   authMethods,
	}}
	r := &report{out: c.Out}
	r.script("# What Signet needs in Vault. Save this as a file, and run it with `sh FILE` and a token that has the rights of " +
		"deploy/vault/operator.hcl. Where Vault answers \"path is already in use\", what is there stays as it is. " +
		"Terraform reads the policies that it writes: policy = file(\"" + policies[0].Name + ".hcl\")")
	r.line("%s", unixLines) // stops the script if its file was saved with the line ends of Windows

	// The survey reports a problem if an auth method other than AppRole is not enabled and configured. But
	// printCommands has no connection to the real Vault. So the recorder answers that each method is enabled
	// and configured, and a comment in the script tells the reader to do both first.
	for _, id := range c.Identities() {
		l := id.Login
		// The script itself enables AppRole, and issuer and keeper may use the same method.
		if l.Method == "" || l.Method == AppRole || authMethods[l.Mount+"/"].Type != "" {
			continue
		}
		authMethods[l.Mount+"/"] = mount{Type: l.Method}
		vault.stored[l.Path()+"/config"] = struct{}{}
		r.script("\n# The auth method " + l.Mount + "/ must be enabled and configured first, if it is not: " + l.enableCommands())
	}

	c.vault = vault
	s := survey{cfg: c, paths: transit.Paths{Mount: c.Mount}, policies: policies}
	steps, err := s.plan(ctx)
	if err != nil {
		return fmt.Errorf("planning: %w", err)
	}
	for _, step := range steps {
		if step.apply == nil {
			continue
		}
		if err := step.apply(ctx); err != nil {
			return fmt.Errorf("%s %s: %w", step.kind, step.name, err)
		}
		r.line("\n%s", strings.Join(vault.commands, " &&\n"))
		vault.commands = nil
	}

	for i := range c.JWTs {
		k := &c.JWTs[i]
		if k.Imported {
			r.script("\n" + k.importCommands(s.paths))
		} else {
			r.script("\n# Its public half, for the server that verifies its JWTs:\nvault read " + s.paths.Key(k.Name))
		}
	}
	for _, id := range c.Identities() {
		if id.Login.Method == AppRole {
			r.credentialCommands(&id, c.owner())
		}
	}
	return r.err
}

// The second command prints a wrapping token in place of the secret id. `signet vault secret-id unwrap`
// exchanges the token for the secret id, and writes the secret id to its file.
func (r *report) credentialCommands(id *Identity, owner secretid.Owner) {
	unwrap := "signet vault secret-id unwrap"
	if id.Name == "keeper" {
		unwrap += " --keeper"
	}
	roleIDFile, secretIDFile := id.files()
	role := id.Login.Role(id.Policy)
	r.script(fmt.Sprintf("\n# The login of the %s, for the people who run Signet. Its role_id belongs into %q. "+
		"What the wrapping_token shows, once and within three days, belongs into %q: `%s` puts it there.\n"+
		"vault read %s/role-id\n%s", id.Name, roleIDFile, secretIDFile, unwrap, role, SecretIDRequest(role, owner)))
}

func (r *report) script(text string) { r.line("%s", script(text)) }

// HostName matches the names of hosts that need no quotes in a command.
var HostName = regexp.MustCompile(`^[\w.-]+$`)

// plainIssuer matches the issuer URLs that need no shell quoting and survive Vault's
// key=value metadata syntax, which lowercases its input.
var plainIssuer = regexp.MustCompile(`^[a-z0-9_.:/-]+$`)

// SecretIDRequest returns the command that creates a secret id for a host. role is the AppRole's path. The
// command prints a wrapping token in place of the secret id. Within three days somebody can exchange the
// token for the secret id, once.
//
// An issuer that is not plain, or does not fit on a script line, is not recorded.
func SecretIDRequest(role string, owner secretid.Owner) string {
	command := "vault write -f -wrap-ttl=72h " + role + "/secret-id"
	var pairs []string
	if HostName.MatchString(owner.Host) {
		pairs = append(pairs, "host="+owner.Host)
	}
	withIssuer := append(slices.Clip(pairs), "issuer="+owner.Issuer)
	if plainIssuer.MatchString(owner.Issuer) && len("  metadata="+strings.Join(withIssuer, ",")) <= scriptWidth {
		pairs = withIssuer
	}
	if len(pairs) > 0 {
		command += " metadata=" + strings.Join(pairs, ",")
	}
	return command
}

// commandRecorder takes the place of a connection to Vault. It turns each write into a command of Vault's
// command line, and also stores what was written.
type commandRecorder struct {
	stored   map[string]any
	commands []string

	keptPolicy string // the name of the policy that is written only where there is none
}

func (v *commandRecorder) Read(_ context.Context, path string, out any) (meta vaultapi.Meta, err error) {
	stored, ok := v.stored[path]
	if !ok {
		return meta, vaultapi.ErrNotFound
	}
	text, err := json.Marshal(stored)
	if err != nil || out == nil {
		return meta, err
	}
	return meta, json.Unmarshal(text, out)
}

// plainValue matches a value in JSON that can be written as an argument NAME=VALUE, because the value
// has no character with a meaning for a shell or for `vault write`. Examples are 5, true, "text" and
// ["text"], of which Write removes the quotes and brackets.
var plainValue = regexp.MustCompile(`^(\w[\w.:/-]*|\[?"\w[\w.:/-]*"\]?)$`)

// Write adds one of three commands:
//
//   - for a policy, a command that saves the text in a file, and `vault policy write` with this file
//   - for a body of plain values, `vault write PATH NAME=VALUE ...`
//   - for any other body, `vault write PATH -`, which reads the body as JSON from stdin
//
// Each body has at least one value that is not empty, so `vault write` always gets data. No value is null.
func (v *commandRecorder) Write(_ context.Context, path string, in, _ any) (meta vaultapi.Meta, err error) {
	v.stored[path] = in
	if name, ok := strings.CutPrefix(path, "sys/policies/acl/"); ok {
		body, _ := in.(map[string]string)
		write := "vault policy write " + name + " " + name + ".hcl"
		if name == v.keptPolicy {
			write = "vault policy read " + name + " > /dev/null 2>&1 || " + write
		}
		v.commands = append(v.commands, hereDocument("cat > "+name+".hcl", strings.TrimSpace(body["policy"]))+"\n"+script(write))
		return meta, nil
	}
	text, err := json.Marshal(in)
	if err != nil {
		return meta, err
	}
	var members map[string]json.RawMessage
	if err := json.Unmarshal(text, &members); err != nil {
		return meta, err
	}
	command := []string{"vault write", path}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		value := string(members[name])
		if value == `""` || value == "[]" {
			continue // an empty value is Vault's default
		}
		if !plainValue.MatchString(value) { // one such value is enough: the whole body goes to stdin
			v.commands = append(v.commands, hereDocument("vault write "+path+" -", string(text)))
			return meta, nil
		}
		// Without its brackets and quotes, ["text"] becomes text. Vault takes this for a list with one text.
		command = append(command, name+"="+strings.Trim(value, `["]`))
	}
	v.commands = append(v.commands, script(strings.Join(command, " ")))
	return meta, nil
}
