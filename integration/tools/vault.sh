#!/usr/bin/env bash
# Runs the tests that involve Vault against the binary that SIGNET_VAULT_BIN names, as the
# server and as the CLI. `make test-vault` sets the other variables. Arguments are passed to
# `go test`.
#
# Each test starts its own server, with Raft or TLS if it needs them. At the end, the script lists
# each skipped test with its reason, and fails if no test reached a server. The log is in
# bin/vault.log.
set -euo pipefail
cd "$(dirname "$0")/../.."

# The other integration tests are about Redis, packages, earlier releases or third-party
# libraries, and use Vault only to sign.
packages=(./integration/core/{auditing,keys,service,vault} ./integration/shipped/manual)
# These tests run the manual's other vault commands, or use Vault as a verifier or an issuer.
interop='^(TestLongMigration|TestLongVerifiers|TestWorkloadIdentity)$'

fail() {
	printf 'make test-vault: %s\n' "$*" >&2
	exit 1
}

[ -n "${SIGNET_VAULT_BIN:-}" ] || fail "set SIGNET_VAULT_BIN to a vault or bao binary"
[ -z "${SIGNET_TEST_VAULT_ADDR:-}" ] || fail "SIGNET_TEST_VAULT_ADDR selects another server than SIGNET_VAULT_BIN; unset it"
[ "${SIGNET_TEST_BACKEND:-}" != docker ] || fail "SIGNET_TEST_BACKEND=docker selects another server than SIGNET_VAULT_BIN; unset it"
program=$(type -P "$SIGNET_VAULT_BIN") || fail "SIGNET_VAULT_BIN=$SIGNET_VAULT_BIN is not an executable file"
# The tests run in other directories, so they need an absolute path.
[[ $program == /* ]] || program=$PWD/$program

version=$("$program" version) || fail "\`$program version\` failed"
[[ $version == "Vault v"* || $version == "OpenBao v"* ]] || fail "$program is neither Vault nor OpenBao: its version is \"$version\""
echo "testing with $version"
# A binary without a build date, such as conda-forge's, prints a different date each time.
version=${version%%, built *}

# The insider tests install the devstack as an external plugin.
make --no-print-directory devstack

log=${SIGNET_VAULT_TEST_LOG:-bin/vault.log}
status=0
# Some tests cannot use another server, so skips are allowed. They are listed below.
export SIGNET_VAULT_BIN=$program SIGNET_TEST_STRICT=''
# Long tests need -run. A later -run replaces this one.
flags=(-run . -vet=off -count=1 -parallel 4 -timeout 45m -v)
$GO test "${flags[@]}" "$@" "${packages[@]}" 2>&1 | tee "$log" || status=$?
$GO -C integration/interop test "${flags[@]}" -run "$interop" "$@" . 2>&1 | tee -a "$log" || status=$?

echo
# A test's last message is the reason why it was skipped.
awk '
	/^=== (RUN|CONT|NAME) / { test = $3 }
	/^ +[^ ]+\.go:[0-9]+: / { sub(/^ +[^ ]+ /, ""); message[test] = $0 }
	/^the server has no ML-DSA/ { print test ": " $0 }
	/^ *--- SKIP: / { print "skipped " $3 ": " message[$3] }
	/^ *--- FAIL: / { print "failed " $3 }
' "$log"
[ "$status" -eq 0 ] || fail "go test failed; see $log"
servers=$(grep -cF "reached the server: $version" "$log") || fail "no test reached the server; see $log"
echo "$(grep -c '^--- PASS: ' "$log") tests passed, using $servers servers of $version"
