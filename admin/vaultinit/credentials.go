package vaultinit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"signet/admin/secretid"
	"signet/internal/gitignore"
	"signet/internal/regularfile"
	"signet/internal/textfile"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultspec"
)

// NeedsCredentials reports whether l needs a new RoleID and SecretID. That is the case if
// either credential file is missing or empty, if Vault rejects the credentials, or if they
// belong to another deployment. The connect function must authenticate as described by l,
// and policy is the Vault policy that the resulting token should have.
//
// NeedsCredentials returns false if Vault is unreachable, since the credentials may be
// valid. It also returns false if no SecretID file is configured.
func NeedsCredentials(ctx context.Context, l vaultspec.Login, policy string, connect func() (transit.ReadWriter, error)) bool {
	if l.SecretIDFile == "" {
		return false
	}
	for _, file := range []string{l.SecretIDFile, l.RoleIDFile} {
		if file != "" && missingOrEmpty(file) {
			return true
		}
	}

	conn, err := connect()
	if err != nil {
		return false
	}
	var self struct {
		Policies []string `json:"policies"`
	}
	_, err = conn.Read(ctx, "auth/token/lookup-self", &self)
	return errors.Is(err, vaultapi.ErrLoginRejected) || belongsToOtherDeployment(self.Policies, policy)
}

// hasCredentials reports whether both credential files are present. It does not check that
// the credentials are valid.
func hasCredentials(l vaultspec.Login) bool {
	configured := l.RoleIDFile != "" && l.SecretIDFile != ""
	return configured && !missingOrEmpty(l.RoleIDFile) && !missingOrEmpty(l.SecretIDFile)
}

func missingOrEmpty(file string) bool {
	text, err := os.ReadFile(file) //nolint:gosec // G304: the path comes from the configuration
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	text, err = textfile.Decode(text)
	return err == nil && len(bytes.TrimSpace(text)) == 0
}

// belongsToOtherDeployment reports whether a token's policies lack the expected policy (e.g.
// signet-issuer) but include another deployment's counterpart (e.g. shop-issuer).
func belongsToOtherDeployment(policies []string, policy string) bool {
	if slices.Contains(policies, policy) {
		return false
	}
	suffix := policy[strings.LastIndexByte(policy, '-'):] // e.g. -issuer
	return slices.ContainsFunc(policies, func(p string) bool { return strings.HasSuffix(p, suffix) })
}

// writeAllCredentials writes the credential files of each identity for which a directory
// was requested. Existing SecretIDs are left valid, because other replicas may be using
// them.
func (c *Config) writeAllCredentials(ctx context.Context, r *report) error {
	for _, id := range c.Identities() {
		dir, _ := c.credentialsDir(id)
		if dir == "" {
			continue
		}
		if r.dryRun {
			r.add(item{result: "would write", kind: "credential", name: filepath.Join(dir, "role_id")})
			r.add(item{result: "would write", kind: "credential", name: filepath.Join(dir, "secret_id")})
			continue
		}
		if err := c.writeCredentials(ctx, r, id, dir); err != nil {
			return fmt.Errorf("creating credentials for %s: %w", id.Policy, err)
		}
	}
	return nil
}

func (c *Config) writeCredentials(ctx context.Context, r *report, id vaultspec.Identity, dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("creating the directory: %w", err)
	}
	if err := gitignore.Add(dir, "role_id", "secret_id"); err != nil {
		return fmt.Errorf("keeping them out of Git: %w", err)
	}

	role := id.Login.Role(id.Policy)
	var resp struct {
		RoleID string `json:"role_id"`
	}
	if _, err := c.vault.Read(ctx, role+"/role-id", &resp); err != nil {
		return err
	}
	if resp.RoleID == "" {
		return errors.New("no RoleID in Vault's response")
	}

	secret, err := secretid.Create(ctx, c.vault, role, c.owner())
	if err != nil {
		return err
	}

	for _, f := range []struct{ name, content string }{{"role_id", resp.RoleID}, {"secret_id", secret.ID}} {
		path := filepath.Join(dir, f.name)
		err := regularfile.Replace(path, func(out *os.File) error {
			_, err := out.WriteString(f.content + "\n")
			return err
		})
		if err != nil {
			// Destroy the unused SecretID if possible. Its metadata records the issuer URL,
			// so leaving it in Vault would block a retry with a corrected URL.
			_ = secretid.Destroy(ctx, c.vault, role, secret.Accessor)
			return fmt.Errorf("writing %s: %w", path, err)
		}
		r.add(item{result: "written", kind: "credential", name: path, routine: true})
	}

	secretid.Await(ctx, c.Conn, role, secret.ID)
	r.add(item{name: "(SecretID accessor " + secret.Accessor + "; other SecretIDs remain valid)"})
	return nil
}

func (c *Config) owner() secretid.Owner { return secretid.Owner{Host: c.Host, Issuer: c.IssuerURL} }

// credentialsDir returns the directory to write id's credentials to, which is empty if none
// was requested, and the directory to suggest if none is configured either.
func (c *Config) credentialsDir(id vaultspec.Identity) (requested, suggested string) {
	if id.Name == "keeper" {
		return c.KeeperCredentialsDir, "/etc/signet/keeper"
	}
	return c.CredentialsDir, "/etc/signet/credentials"
}

func (c *Config) validateCredentialsDirs() error {
	if c.CredentialsDir != "" && filepath.Clean(c.CredentialsDir) == filepath.Clean(c.KeeperCredentialsDir) {
		return errors.New("the issuer and the keeper need separate credentials directories, because anyone who can read both sets of credentials can sign tokens as well as rotate keys")
	}
	var problems []error
	for _, id := range c.Identities() {
		if dir, _ := c.credentialsDir(id); dir != "" && id.Login.Method != "" && id.Login.Method != vaultspec.AppRole {
			problems = append(problems, fmt.Errorf("%s authenticates with %s, which has no credentials to write: omit the credentials directory", id.Policy, id.Login.Method))
		}
	}
	return errors.Join(problems...)
}

func (c *Config) credentialPaths(id vaultspec.Identity) (role, secret string) {
	requested, dir := c.credentialsDir(id)
	absolute, err := filepath.Abs(requested)
	if requested != "" && err == nil {
		dir = absolute
	} else if id.Login.RoleIDFile != "" && id.Login.SecretIDFile != "" {
		return id.Login.RoleIDFile, id.Login.SecretIDFile
	}
	return filepath.Join(dir, "role_id"), filepath.Join(dir, "secret_id")
}
