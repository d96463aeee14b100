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
	"signet/internal/regularfile"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// NeedsCredentials reports whether an AppRole's login needs a new role id and secret id. It does if one of
// their files is missing or empty, if Vault refuses them, or if they belong to another deployment.
// policy is the policy in Vault that the login must have, and connect returns a connection with the login.
//
// NeedsCredentials returns false if Vault does not answer, because the credentials may be good. It
// also returns false if the configuration names no file for the secret id: there is no place to
// write one.
func (l Login) NeedsCredentials(ctx context.Context, policy string, connect func() (transit.ReadWriter, error)) bool {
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
	return errors.Is(err, vaultapi.ErrLoginRejected) || ofOtherDeployment(self.Policies, policy)
}

// hasCredentials reports whether the files of an AppRole's credentials are there. They may be good or not.
func (l *Login) hasCredentials() bool {
	isNamed := l.RoleIDFile != "" && l.SecretIDFile != ""
	return isNamed && !missingOrEmpty(l.RoleIDFile) && !missingOrEmpty(l.SecretIDFile)
}

func missingOrEmpty(file string) bool {
	text, err := os.ReadFile(file) //nolint:gosec // G304: the configuration names it
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return len(bytes.TrimSpace(text)) == 0
}

// ofOtherDeployment reports whether a login belongs to another deployment. It does if it lacks the
// policy of this deployment, such as signet-issuer, and has the policy of another deployment for
// the same role, such as shop-issuer.
func ofOtherDeployment(policies []string, policy string) bool {
	if slices.Contains(policies, policy) {
		return false
	}
	suffix := policy[strings.LastIndexByte(policy, '-'):] // such as -issuer
	return slices.ContainsFunc(policies, func(p string) bool { return strings.HasSuffix(p, suffix) })
}

// Earlier secret ids stay valid, because other replicas may use them.
func (c *Config) credentials(ctx context.Context, r *report) error {
	for _, id := range c.Identities() {
		if id.dir == "" {
			continue
		}
		if r.dry {
			r.item("would write", "credential", filepath.Join(id.dir, "role_id"))
			r.item("would write", "credential", filepath.Join(id.dir, "secret_id"))
			continue
		}
		if err := c.writeCredentials(ctx, r, id); err != nil {
			return fmt.Errorf("credentials of %s: %w", id.Policy, err)
		}
	}
	return nil
}

func (c *Config) writeCredentials(ctx context.Context, r *report, id Identity) error {
	if err := os.MkdirAll(id.dir, 0o700); err != nil {
		return fmt.Errorf("making their directory: %w", err)
	}
	role := id.Login.Role(id.Policy)
	var answer struct {
		RoleID string `json:"role_id"`
	}
	if _, err := c.vault.Read(ctx, role+"/role-id", &answer); err != nil {
		return err
	}
	if answer.RoleID == "" {
		return errors.New("vault's answer holds no role id")
	}
	secret, err := secretid.Create(ctx, c.vault, role, c.owner())
	if err != nil {
		return err
	}
	for _, f := range []struct{ name, content string }{{"role_id", answer.RoleID}, {"secret_id", secret.ID}} {
		path := filepath.Join(id.dir, f.name)
		err := regularfile.Replace(path, func(out *os.File) error {
			_, err := out.WriteString(f.content + "\n")
			return err
		})
		if err != nil {
			// Best effort: an unused SecretID would block a retry with a corrected issuer.
			_ = secretid.Destroy(ctx, c.vault, role, secret.Accessor)
			return fmt.Errorf("writing %s: %w", path, err)
		}
		r.item("written", "credential", path)
	}
	r.line("         (secret id accessor %s; others stay valid)", secret.Accessor)
	return nil
}

func (c *Config) owner() secretid.Owner { return secretid.Owner{Host: c.Host, Issuer: c.IssuerURL} }

func (id *Identity) files() (role, secret string) {
	dir := id.usualDir
	absolute, err := filepath.Abs(id.dir)
	if id.dir != "" && err == nil {
		dir = absolute
	} else if id.Login.RoleIDFile != "" && id.Login.SecretIDFile != "" {
		return id.Login.RoleIDFile, id.Login.SecretIDFile
	}
	return filepath.Join(dir, "role_id"), filepath.Join(dir, "secret_id")
}
