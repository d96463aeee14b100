package setup

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"signet/config"
)

// keeperSection matches the section keeper of signet.yaml: its first line, and the indented
// lines after it with the comments and empty lines among them.
var keeperSection = regexp.MustCompile(`(?m)^keeper:.*(?:\n(?:(?:#.*)?\n)*[ \t]+\S.*)*\n?`)

// WithoutKeeper returns the text of a signet.yaml without its section keeper, for a replica
// that does not rotate keys.
func WithoutKeeper(text []byte) []byte { return keeperSection.ReplaceAll(text, nil) }

// ForOtherHost returns the files that another host needs to run with the configuration cfg. It does
// not return the secret id, because each host has its own.
//
// text is the YAML of cfg, login is the login to Vault that the other host uses, and keyFiles are
// the key files that the clients file names.
//
// The other host has neither the environment variables of this host, nor the files outside the
// directory of signet.yaml, such as certificates of authorities. ForOtherHost returns their
// contents as files in the directory, and changes signet.yaml to name these files.
func ForOtherHost(cfg *config.Config, login config.Auth, text []byte, keyFiles []string) (Files, error) {
	c := collection{dir: filepath.Dir(cfg.Path()), text: string(text), files: Files{}}
	for _, secret := range []config.Secret{login.RoleID, cfg.Redis.Password, cfg.Redis.SentinelPassword} {
		if err := c.addSecret(secret); err != nil {
			return nil, err
		}
	}
	redisTLS := cmp.Or(cfg.Redis.TLS, &config.ClientTLS{})
	paths := []string{cfg.Vault.CACert, redisTLS.CACert, redisTLS.Cert, redisTLS.Key}
	if cfg.Keeper == nil {
		// The other host runs a replica, which serves clients. With a section keeper, the other host only
		// rotates keys, and needs no clients and no certificate.
		paths = append(paths, cfg.Clients.File, cfg.Listen.TLS.Cert, cfg.Listen.TLS.Key)
		for _, path := range keyFiles {
			// Key files in other directories are left out: the platform may write them, and give the other host its own.
			if strings.HasPrefix(path, c.dir+"/") && exists(path) {
				paths = append(paths, path)
			}
		}
		if exists(cfg.Keys.Former.File) { // after keys.former.until it may be gone
			paths = append(paths, cfg.Keys.Former.File)
		}
	}
	for _, path := range paths {
		if err := c.addPath(path); err != nil {
			return nil, err
		}
	}
	c.files[configurationFile] = []byte(c.text)
	return c.files, nil
}

// collection gathers the files for another host.
type collection struct {
	dir   string // the directory of signet.yaml on this host
	text  string // signet.yaml for the other host; addSecret and addPath change names of files in it
	files Files
}

// addSecret adds the file of a secret. If the secret is in an environment variable, addSecret
// writes it into a new file, and signet.yaml then names this file and not the variable.
func (c *collection) addSecret(s config.Secret) error {
	if s.Env == "" {
		return c.addPath(s.File)
	}
	value, err := s.Read()
	if err != nil {
		return fmt.Errorf("the other host gets what is in the environment variable %s: set it here, too (`sudo -E` keeps it): %w", s.Env, err)
	}
	name := "credentials/" + strings.ToLower(s.Env)
	c.files[name] = []byte(value + "\n")
	variable := regexp.MustCompile(`\benv:[ \t]*["']?` + regexp.QuoteMeta(s.Env) + `\b["']?`)
	c.text = variable.ReplaceAllLiteralString(c.text, "file: "+name)
	return nil
}

// addPath adds the file at path. If path is a directory, which is allowed for clients.file, addPath
// adds all files in it. An empty path means that the configuration names no such file, so addPath
// ignores it.
func (c *collection) addPath(path string) error {
	if path == "" {
		return nil
	}
	name, err := filepath.Rel(c.dir, path)
	if err != nil {
		return err
	}
	if !filepath.IsLocal(name) { // outside the directory: /pki/ca.pem becomes pki-ca.pem in it
		nameInside := strings.ReplaceAll(strings.Trim(path, "/"), "/", "-")
		c.text = strings.NewReplacer(path, nameInside, name, nameInside).Replace(c.text)
		name = nameInside
	}
	return filepath.WalkDir(path, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(file) //nolint:gosec // G304: the configuration names it
		if err != nil {
			return err
		}
		c.files[name+strings.TrimPrefix(file, path)] = content
		return nil
	})
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
