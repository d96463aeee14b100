#!/usr/bin/env bash
# Builds the packages for VERSION and ARCH from dist/root and dist/dev, which `make package`
# populates. Given the same commit and Go version, the output is reproducible, because all timestamps
# except those in signatures are set to SOURCE_DATE_EPOCH. To sign the packages, set SIGNING_KEY to
# the path of an OpenPGP secret key file and SIGNING_PASSPHRASE to its passphrase.
set -euo pipefail
cd "$(dirname "$0")/../.."
: "${SOURCE_DATE_EPOCH:?is not set and there is no Git commit to derive it from: set it to a Unix timestamp}"
unset GOARCH # build the tools for this host
export CGO_ENABLED=0 SIGNING_KEY=${SIGNING_KEY:-} NFPM_PASSPHRASE=${SIGNING_PASSPHRASE:-}

# package NAME DIR CONFIG BINARY: builds the packages, the archive and the SBOM of one program.
package() {
	local name=$1-$VERSION-linux-$ARCH dir=$2 config=deploy/package/$3 binary=$2/$4
	find "$dir" -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +
	for format in deb rpm; do
		$GO run -trimpath github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0 package --config "$config" --packager $format --target dist/
	done
	tar --create --directory "$dir" --sort=name --owner=0 --group=0 --numeric-owner --format=gnu \
		--transform "s|^\.|$name|" . | gzip --no-name >"dist/$name.tar.gz"
	local sbom=dist/$name.cdx.json
	# Hide the warnings about Signet and the standard library, which are not in the module cache.
	$GO run -trimpath github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0 \
		bin -json -std -licenses -noserial -notimestamp -version "$VERSION" -output "$sbom" "$binary" 2> >(grep -v WRN >&2)
	# Add the licenses of Signet and the standard library. Also correct the license of Go and
	# golang.org/x, which the tool misidentifies.
	sed -i -E -e 's|("purl": "pkg:golang/signet@.*")$|\1, "licenses": [{"license": {"id": "Apache-2.0"}}]|' \
		-e 's|("purl": "pkg:golang/std@.*")$|\1, "evidence": {"licenses": [{"license": {"id": "BSD-3-Clause"}}]}|' \
		-e 's/"BSD-Source-Code"/"BSD-3-Clause"/' "$sbom"
	[ "$(grep -c '"type": "library"' "$sbom")" = "$(grep -c '"evidence": {' "$sbom")" ] ||
		{ echo "make package: $sbom has a module without a license" >&2; exit 1; }
}

package signet dist/root nfpm.yaml usr/bin/signet
package signet-dev dist/dev nfpm-dev.yaml signet-dev
rm -rf dist/root dist/dev dist/SHA256SUMS.asc
(cd dist && sha256sum signet* >SHA256SUMS)
if [ -n "$SIGNING_KEY" ]; then
	GNUPGHOME=$(mktemp -d)
	export GNUPGHOME
	trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT
	gpg --quiet --batch --pinentry-mode loopback --passphrase-fd 3 --import "$SIGNING_KEY" 3<<<"$NFPM_PASSPHRASE"
	gpg --quiet --batch --pinentry-mode loopback --passphrase-fd 3 --armor --detach-sign dist/SHA256SUMS 3<<<"$NFPM_PASSPHRASE"
fi
cat dist/SHA256SUMS
