package setup

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"signet/config"
	"signet/internal/strictyaml"
)

// keeperSection matches the keeper section of signet.yaml, including the comments and blank
// lines inside it.
var keeperSection = regexp.MustCompile(`(?m)^keeper:.*(?:\n(?:(?:#.*)?\n)*[ \t]+\S.*)*\n?`)

// WithoutKeeper removes the keeper section from a signet.yaml, for a replica that does not
// rotate keys.
func WithoutKeeper(text []byte) []byte { return keeperSection.ReplaceAll(text, nil) }

// WithReplicaName changes audit.replica in a signet.yaml to host, because the audit cannot tell
// apart hosts that share a name. It leaves the default and {env: NAME} alone, which each host
// resolves for itself. It returns an [OptionError] if the name must change but cannot.
func WithReplicaName(text []byte, host string) ([]byte, error) {
	name := replicaName(text)
	if name == "" {
		return text, nil
	}
	if host == "" {
		return nil, OptionErrorf("audit.replica is %q, and the other host needs a name of its own: add --host NAME", name)
	}

	setting := regexp.MustCompile(`(\breplica["']?:\s+)["']?` + regexp.QuoteMeta(name) + `["']?`)
	text = setting.ReplaceAll(text, []byte("${1}"+strconv.Quote(host)))
	if replicaName(text) != host {
		return nil, OptionErrorf("cannot change audit.replica for the other host: write the setting on one line, as `replica: NAME`")
	}
	return text, nil
}

// replicaName returns the literal value of audit.replica in a signet.yaml, or "" if there is none.
func replicaName(text []byte) string {
	return strictyaml.Parse(text).Root().Map("audit").String("replica", "")
}

// ForOtherHost returns the files that another host needs in order to run with cfg. It omits
// the SecretID, because each host has its own. The text argument is the YAML that cfg was
// parsed from, auth holds the other host's Vault authentication settings, and keyFiles
// lists the key files that the clients file references.
//
// Files outside the configuration directory, such as CA bundles, are copied into it, as are
// secrets held in environment variables. signet.yaml is rewritten to point to the copies.
func ForOtherHost(cfg *config.Config, auth config.Auth, text []byte, keyFiles []string) (Files, error) {
	c := collector{dir: filepath.Dir(cfg.Path()), text: string(text), files: Files{}}
	for _, secret := range []config.Secret{auth.RoleID, cfg.Redis.Password, cfg.Redis.SentinelPassword} {
		if err := c.addSecret(secret); err != nil {
			return nil, err
		}
	}

	redisTLS := cmp.Or(cfg.Redis.TLS, &config.ClientTLS{})
	paths := []string{cfg.Vault.CACert, cfg.Vault.TLS.Cert, cfg.Vault.TLS.Key, redisTLS.CACert, redisTLS.Cert, redisTLS.Key}
	if cfg.Keeper == nil {
		// Only a replica needs the clients file and a server certificate. A keeper does
		// not, because it only rotates keys.
		paths = append(paths, cfg.Clients.File, cfg.Listen.TLS.Cert, cfg.Listen.TLS.Key, cfg.Listen.MTLS.TLS.Cert, cfg.Listen.MTLS.TLS.Key)
		for _, path := range keyFiles {
			// Skip key files outside the configuration directory, because the platform may
			// provision them separately on each host.
			if strings.HasPrefix(path, c.dir+"/") && exists(path) {
				paths = append(paths, path)
			}
		}
		if exists(cfg.Keys.Former.File) { // the file may be deleted once keys.former.until has passed
			paths = append(paths, cfg.Keys.Former.File)
		}
	}
	return c.finish(paths)
}

// A collector gathers the files for another host.
type collector struct {
	dir   string // this host's configuration directory
	text  string // the other host's signet.yaml, rewritten as files are added
	files Files
}

// finish adds paths and then signet.yaml, which they may rewrite, and returns all the files.
func (c *collector) finish(paths []string) (Files, error) {
	for _, path := range paths {
		if err := c.addPath(path); err != nil {
			return nil, err
		}
	}
	c.files[configurationFile] = []byte(c.text)
	return c.files, nil
}

// addSecret adds the file that holds a secret. If the secret comes from an environment
// variable, addSecret stores it in a new file and updates signet.yaml to match.
func (c *collector) addSecret(s config.Secret) error {
	if s.Env == "" {
		return c.addPath(s.File)
	}
	value, err := s.Read()
	if err != nil {
		return fmt.Errorf("cannot give the other host the secret in the environment variable %s: set that variable for this command (`sudo -E` preserves it): %w", s.Env, err)
	}
	name := secretName(c.dir, s)
	c.files[name] = []byte(value + "\n")
	variable := regexp.MustCompile(`\benv:[ \t]*["']?` + regexp.QuoteMeta(s.Env) + `\b["']?`)
	c.text = variable.ReplaceAllLiteralString(c.text, "file: "+name)
	return nil
}

// addPath adds the file at path. If path is a directory, as clients.file can be, it adds
// every file in that directory. An empty path is ignored.
func (c *collector) addPath(path string) error {
	if path == "" {
		return nil
	}

	name := localName(c.dir, path)
	if relative, _ := filepath.Rel(c.dir, path); name != relative {
		c.text = strings.NewReplacer(path, name, cmp.Or(relative, path), name).Replace(c.text)
	}

	return filepath.WalkDir(path, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(file) //nolint:gosec // G304: the path comes from the configuration
		if err != nil {
			return err
		}
		c.files[name+strings.TrimPrefix(file, path)] = content
		return nil
	})
}

// secretName returns the name of the file that holds s on another host, or "" if s is not set.
func secretName(dir string, s config.Secret) string {
	switch {
	case s.Env != "":
		return "credentials/" + strings.ToLower(s.Env)
	case s.File != "":
		return localName(dir, s.File)
	}
	return ""
}

// localName returns path relative to the configuration directory dir. A file outside dir is given a
// name inside it. For example, /pki/ca.pem becomes pki-ca.pem.
func localName(dir, path string) string {
	if name, err := filepath.Rel(dir, path); err == nil && filepath.IsLocal(name) {
		return name
	}
	return strings.ReplaceAll(strings.Trim(path, "/"), "/", "-")
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
