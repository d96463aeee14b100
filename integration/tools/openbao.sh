#!/usr/bin/env bash
# Runs the tests that depend on the Vault server's behavior against OpenBao. `make test-openbao`
# sets the variables. Arguments are passed to `go test`.
set -euo pipefail
cd "$(dirname "$0")/../.."

tests=(
	# Conformance
	TestTransitConforms TestKVConforms TestVaultConnectionConforms TestMLDSAOnServer
	# Tokens and sessions
	TestTwoReplicas TestLargeTokenBatch TestOutages TestVaultAuthMethods
	# Rotation
	TestRotationInVault TestKeepersRotate TestManualKeyRotation
	# Revocation
	TestKeysRevoke TestKeysRevokeAllConcurrently TestKeyOperatorPolicy TestRevokeWithEachPolicy
	TestRevokeWhileVaultIsSealed TestLongRevocationSurvivesRestore
	# Provisioning
	TestInit TestInitWithTicket TestTicketWithLimitedToken TestPolicies TestOperatorPolicy TestWorkloadIdentityRoles
	TestVaultCheck TestVaultCheckIsReadOnly TestSecretIDs
	TestSetupReconciles TestDocumentedRemoval
	TestRevokeBatchTokens TestSecretIDWithLimitedUses TestSecretIDBoundToOtherAddresses
	# Auditing
	TestDevices TestCompromisedHost TestInsiders TestThirdPartyJWTKey TestRehearsal
	TestLongEveryTokenIsTraced TestLongSnapshotRestore
	# Features that only OpenBao has
	TestOpenBaoNamespace TestOpenBaoTenant TestProductionGuideAsTenant TestOpenBaoTenantNightlyAudit TestOpenBaoDeclaredAuditDevice
	TestOpenBaoConcurrentRevocations TestOpenBaoWriteConflict TestLongRollbacksThroughOpenBaoStandby
)

fail() {
	printf 'make test-openbao: %s\n' "$*" >&2
	exit 1
}

mkdir -p bin
program=${SIGNET_OPENBAO_BIN:-}
if [ -z "$program" ]; then
	docker image inspect "$OPENBAO_IMAGE" >/dev/null 2>&1 ||
		fail "found no OpenBao: run \`docker pull $OPENBAO_IMAGE\`, or set SIGNET_OPENBAO_BIN to a bao binary from https://openbao.org/downloads/"
	# The server runs as a process, because many tests suspend it, read its files or check the
	# client addresses that it logs.
	program=bin/bao
	container=$(docker create "$OPENBAO_IMAGE")
	trap 'docker rm --volumes "$container" >/dev/null' EXIT
	docker cp --follow-link "$container:/usr/bin/bao" "$program"
fi
version=$("$program" version) || fail "cannot run $program; set SIGNET_OPENBAO_BIN to a bao binary for this machine"
[[ $version == "OpenBao v"* ]] || fail "$program is not OpenBao: its version is \"$version\""

log=bin/openbao.log
pattern="^($(IFS='|' && echo "${tests[*]}"))\$"
SIGNET_VAULT_BIN=$(realpath "$(type -P "$program")")
export SIGNET_VAULT_BIN
SIGNET_VAULT_TEST_LOG=$log integration/tools/vault.sh -run "$pattern" "$@"
# vault.sh leaves out this package, because its other tests are about Redis.
$GO test -run "$pattern" -vet=off -count=1 -timeout 45m -v "$@" ./integration/core/failover 2>&1 | tee -a "$log" ||
	fail "go test failed; see $log"

# `go test` succeeds even if a test was renamed, moved or skipped.
missing=()
for test in "${tests[@]}"; do
	grep -q "^--- PASS: $test " "$log" || missing+=("$test")
done
[ ${#missing[@]} -eq 0 ] || fail "these tests were skipped or no longer exist (see $log and the list in $0): ${missing[*]}"
