package docs_test

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"io/fs"
	"regexp"
	"strings"
	"testing"

	"signet/testutil"
)

// demoClients is the only example whose secret may be known.
const demoClients = "deploy/compose/clients.yaml"

// exampleHash matches the SHA-256 hash of a client's secret, or of a password in a Redis ACL.
var exampleHash = regexp.MustCompile(`sha256:([\w-]{43})(?:[^\w-]|$)|#([0-9a-f]{64})\b`)

// readTree returns the text of the repository's files, by name.
func readTree(t *testing.T) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && name != ".ci" && testutil.IsGeneratedOrHidden(name) {
			return fs.SkipDir
		}
		if !entry.Type().IsRegular() {
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		files[name] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// exampleHashes returns the names of the files in docs and deploy that hold each hash.
func exampleHashes(t *testing.T, files map[string]string) map[string][]string {
	t.Helper()
	hashes := map[string][]string{}
	for name, text := range files {
		shipped := strings.HasPrefix(name, "docs/") || strings.HasPrefix(name, "deploy/")
		if !shipped || strings.HasSuffix(name, "_test.go") {
			continue
		}
		for _, match := range exampleHash.FindAllStringSubmatch(text, -1) {
			sum, err := base64.RawURLEncoding.DecodeString(match[1])
			if match[2] != "" {
				sum, err = hex.DecodeString(match[2])
			}
			if err != nil {
				t.Fatalf("%s: %s: %v", name, match[0], err)
			}
			hashes[string(sum)] = append(hashes[string(sum)], name)
		}
	}
	return hashes
}

// possibleSecrets returns the empty string, the words of text, and what stands between its
// spaces and between its quotes.
func possibleSecrets(text string) []string {
	secrets := []string{""}
	for _, separators := range []string{" \t\r\n", "\"'`\r\n", " \t\r\n\"'`:;,.=&@/\\()[]{}<>"} {
		secrets = append(secrets, strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(separators, r) })...)
	}
	return secrets
}

// TestExamplesHaveNoKnownSecret checks that no hash in docs or deploy belongs to a secret that
// is written anywhere in the repository, because a reader may deploy that hash.
func TestExamplesHaveNoKnownSecret(t *testing.T) {
	t.Parallel()
	files := readTree(t)
	hashes := exampleHashes(t, files)

	sources := map[string]string{} // for each example with a known secret, a file that has the secret
	for name, text := range files {
		for _, secret := range possibleSecrets(text) {
			sum := sha256.Sum256([]byte(secret))
			for _, example := range hashes[string(sum[:])] {
				sources[example] = name
			}
		}
	}

	if sources[demoClients] == "" {
		t.Errorf("the search missed the published secret of %s", demoClients)
	}
	delete(sources, demoClients)
	for example, source := range sources {
		t.Errorf("%s has the hash of a secret that is written in %s", example, source)
	}
}
