// Package package_test tests deploy/package/build.sh.
package package_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"signet/testutil/doctest"
	"signet/testutil/realtest"
	"signet/testutil/testenv"
)

// buildScript generates an OpenPGP key and runs build.sh to package and sign a minimal
// directory tree, using gofmt as a placeholder for the signet binary. The gpgconf command
// stops the agent that gpg starts.
const buildScript = `mkdir -m 700 user releases
mkdir -p deploy dist/root/usr/bin dist/root/etc/logrotate.d dist/dev/licenses
cp -r "$ROOT/deploy/package" deploy/
cp "$ROOT/LICENSE" .
cp "$(go env GOROOT)/bin/gofmt" dist/root/usr/bin/signet
cp dist/root/usr/bin/signet dist/dev/signet-dev
touch dist/dev/signet dist/dev/LICENSE

export GNUPGHOME=$PWD/releases
gpg --batch --pinentry-mode loopback --passphrase "$SIGNING_PASSPHRASE" --quick-generate-key releases@example.com rsa3072
gpg --batch --pinentry-mode loopback --passphrase "$SIGNING_PASSPHRASE" --armor --export-secret-keys >secret.asc
gpg --armor --export >dist/public.asc
gpgconf --kill all
GO=go VERSION=1.2.3 ARCH=amd64 SOURCE_DATE_EPOCH=1700000000 SIGNING_KEY=secret.asc deploy/package/build.sh`

// TestSigning verifies the signatures embedded in the RPM and Debian packages, and runs the
// verification commands in docs/deploy/packaging.md. Every check must fail once the packages have
// been tampered with.
func TestSigning(t *testing.T) {
	t.Parallel()
	for program, debianPackage := range map[string]string{"gpg": "gnupg", "rpm": "rpm", "ar": "binutils"} {
		realtest.NeedProgram(t, debianPackage, program)
	}
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	// `make package` writes this file after compiling the tools that build.sh needs.
	_, err = os.Stat(root + "/dist/SHA256SUMS")
	realtest.Need(t, err == nil, "the tools compiled by `make package`")
	documentedCommands := doctest.Read(t, "docs/deploy/packaging.md").BlockWith(t, "\ngpg --import public.asc\n")

	dir := t.TempDir()
	run := func(script string) error {
		cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", script)
		cmd.Dir = dir
		// The "user" directory holds the keyring of the user who verifies the packages.
		cmd.Env = testenv.ForBuild("GNUPGHOME="+dir+"/user", "SIGNING_PASSPHRASE=test passphrase", "ROOT="+root)
		out, err := cmd.CombinedOutput()
		t.Logf("%s\n%s", script, out)
		return err
	}
	if err := run(buildScript); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = run("gpgconf --kill all") })

	checkFromDocs := "cd dist\n" + documentedCommands
	const (
		checkRPM = `rpmkeys --dbpath "$PWD/rpm" --import dist/public.asc
for file in dist/*.rpm; do rpmkeys --dbpath "$PWD/rpm" --checksig --verbose "$file" | grep 'Signature.*: OK'; done`
		unpackDeb = `for file in dist/*.deb; do mkdir "$file.d"; ar x --output "$file.d" "$file"; done`
		checkDeb  = `for dir in dist/*.deb.d; do cat "$dir"/{debian-binary,control.tar.*,data.tar.*} | gpg --verify "$dir/_gpgorigin" -; done`
	)
	for _, script := range []string{checkFromDocs, checkRPM, unpackDeb, checkDeb} {
		if err := run(script); err != nil {
			t.Errorf("%s: %v", script, err)
		}
	}

	// Tamper with the packages.
	if err := run("for file in dist/*.rpm dist/*.deb.d/data.tar.* dist/*.tar.gz; do echo x >>$file; done"); err != nil {
		t.Fatal(err)
	}
	for _, script := range []string{checkFromDocs, checkRPM, checkDeb} {
		if run(script) == nil {
			t.Errorf("verification passed after tampering: %s", script)
		}
	}
}
