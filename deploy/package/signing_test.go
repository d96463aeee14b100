// Package package_test tests deploy/package/build.sh.
package package_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"signet/testutil/filetest"
	"signet/testutil/realtest"
)

// buildSigned is a shell script. It creates an OpenPGP key, and has build.sh pack a small tree and
// sign the packages with that key. In place of signet, the tree has the program gofmt, which comes
// with Go. gpg starts an agent in the background, and gpgconf ends the agent.
const buildSigned = `mkdir -m 700 user releases
mkdir -p deploy dist/root/usr/bin dist/root/etc/logrotate.d
cp -r "$ROOT/deploy/package" deploy/
cp "$ROOT/LICENSE" .
cp "$(go env GOROOT)/bin/gofmt" dist/root/usr/bin/signet

export GNUPGHOME=$PWD/releases
gpg --batch --pinentry-mode loopback --passphrase "$SIGNING_PASSPHRASE" --quick-generate-key releases@example.com rsa3072
gpg --batch --pinentry-mode loopback --passphrase "$SIGNING_PASSPHRASE" --armor --export-secret-keys >secret.asc
gpg --armor --export >dist/public.asc
gpgconf --kill all
GO=go VERSION=1.2.3 ARCH=amd64 SOURCE_DATE_EPOCH=1700000000 SIGNING_KEY=secret.asc deploy/package/build.sh`

// TestSigning checks the signatures of packages that build.sh has signed: by the commands of
// docs/install.md, and by the signatures inside the RPM and the Debian package. All checks must
// succeed at first, and fail after the packages have been changed.
func TestSigning(t *testing.T) {
	t.Parallel()
	for program, debianPackage := range map[string]string{"gpg": "gnupg", "rpm": "rpm", "ar": "binutils"} {
		realtest.NeedProgram(t, debianPackage, program)
	}
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	// `make package` writes this file after it has compiled the tools that build.sh needs.
	_, err = os.Stat(root + "/dist/SHA256SUMS")
	realtest.Need(t, err == nil, "the tools that `make package` has compiled")
	manual := filetest.Read(t, root+"/docs/install.md")
	manualCommands := regexp.MustCompile("(?s)```sh\n(gpg --import public.asc\n.*?)```").FindSubmatch(manual)
	if manualCommands == nil {
		t.Fatal("docs/install.md does not say how to check the packages")
	}

	dir := t.TempDir()
	run := func(script string) error {
		cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", script)
		cmd.Dir = dir
		// "user" is the key ring of a user who checks the packages.
		cmd.Env = append(os.Environ(), "GNUPGHOME="+dir+"/user", "SIGNING_PASSPHRASE=of the key", "ROOT="+root)
		out, err := cmd.CombinedOutput()
		t.Logf("%s\n%s", script, out)
		return err
	}
	if err := run(buildSigned); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = run("gpgconf --kill all") })

	checkByManual := "cd dist\n" + string(manualCommands[1])
	const (
		checkRPM = `rpmkeys --dbpath "$PWD/rpm" --import dist/public.asc
rpmkeys --dbpath "$PWD/rpm" --checksig --verbose dist/*.rpm | grep 'Signature.*: OK'`
		unpackDeb = `cd dist && ar x *.deb`
		checkDeb  = `cd dist && cat debian-binary control.tar.* data.tar.* | gpg --verify _gpgorigin -`
	)
	for _, script := range []string{checkByManual, checkRPM, unpackDeb, checkDeb} {
		if err := run(script); err != nil {
			t.Errorf("%s: %v", script, err)
		}
	}

	// The checks must fail for changed files.
	if err := run("for file in dist/*.rpm dist/data.tar.* dist/*.tar.gz; do echo x >>$file; done"); err != nil {
		t.Fatal(err)
	}
	for _, script := range []string{checkByManual, checkRPM, checkDeb} {
		if run(script) == nil {
			t.Errorf("the check succeeds after the packages have been changed: %s", script)
		}
	}
}
