#!/usr/bin/env bash
# Runs the tests that depend on the Vault server's behavior against OpenBao. `make test-openbao`
# sets the variables. Arguments are passed to `go test`.
set -euo pipefail
cd "$(dirname "$0")/.."

tests=(
	# Conformance
	TestTransitConforms TestVaultConnectionConforms TestMLDSAOnServer
	# Tokens and sessions
	TestTwoReplicas TestLargeTokenBatch TestOutages TestVaultAuthMethods
	# Rotation
	TestRotationInVault TestKeepersRotate TestManualKeyRotation
	# Revocation
	TestKeysRevoke TestKeysRevokeAllConcurrently TestKeyOperatorPolicy TestRevokeWithEachPolicy
	TestRevokeWhileVaultIsSealed TestLongRevocationSurvivesRestore
	# Provisioning
	TestInit TestInitWithTicket TestPolicies TestOperatorPolicy TestWorkloadIdentityRoles
	TestVaultCheck TestVaultCheckIsReadOnly TestSecretIDs
	TestRevokeBatchTokens TestSecretIDWithLimitedUses TestSecretIDBoundToOtherAddresses
	# Auditing
	TestDevices TestCompromisedHost TestInsiders TestThirdPartyJWTKey
	TestLongEveryTokenIsTraced TestLongSnapshotRestore
	# Features that only OpenBao has
	TestOpenBaoNamespace TestOpenBaoDeclaredAuditDevice
	TestOpenBaoConcurrentRevocations TestOpenBaoWriteConflict
)

fail() {
	printf 'make test-openbao: %s\n' "$*" >&2
	exit 1
}

if [ -n "${SIGNET_OPENBAO_BIN:-}" ]; then
	# The tests run in other directories, so they need an absolute path.
	program=$(command -v "$SIGNET_OPENBAO_BIN") || fail "SIGNET_OPENBAO_BIN=$SIGNET_OPENBAO_BIN is not an executable file"
	SIGNET_OPENBAO_BIN=$(realpath "$program")
elif ! docker image inspect "$OPENBAO_IMAGE" >/dev/null 2>&1; then
	fail "found no OpenBao: run \`docker pull $OPENBAO_IMAGE\`, or set SIGNET_OPENBAO_BIN to a bao binary from https://openbao.org/downloads/"
fi

mkdir -p bin
log=bin/openbao.log
status=0
# Strict runs require the race detector, which is pointless here. Skipped tests are caught below.
SIGNET_TEST_STRICT='' $GO test -tags openbao -vet=off -count=1 -parallel 4 -timeout 20m -v \
	-run "^($(IFS='|' && echo "${tests[*]}"))\$" "$@" ./integration/{auditing,keys,service,vault} | tee "$log" || status=$?

echo
grep -E '^testing with |has no ML-DSA|^ *--- .*TestMLDSAOnServer(/conformance)? ' "$log" | uniq || true
# `go test` succeeds even if a test was renamed, moved or skipped.
missing=()
for test in "${tests[@]}"; do
	grep -q "^--- PASS: $test " "$log" || missing+=("$test")
done
[ ${#missing[@]} -eq 0 ] || fail "these tests failed, were skipped or no longer exist (see $log and the list in $0): ${missing[*]}"
[ "$status" -eq 0 ] || fail "go test failed; see $log"
echo "${#tests[@]} tests passed against OpenBao"
