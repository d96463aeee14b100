# Used by deploy/package/build.sh, which sets the variables. stage-dev.sh lays out the files.
name: signet-dev
version: ${VERSION}
arch: ${ARCH}
section: devel
maintainer: Signet maintainers <maintainers@signet.invalid>
description: |
  Signet test server that needs neither Vault nor Redis
  signet-dev issues tokens for testing services that use Signet.
  Its keys are not protected, so never trust them outside tests.
license: Apache-2.0
contents:
  - {dst: /usr/lib/signet-dev, type: dir} # otherwise rpm would leave it behind
  - {src: dist/dev/signet, dst: /usr/lib/signet-dev/signet}
  - {src: dist/dev/signet-dev, dst: /usr/lib/signet-dev/signet-dev}
  - {src: ../lib/signet-dev/signet-dev, dst: /usr/bin/signet-dev, type: symlink}
  - {dst: /usr/share/doc/signet-dev, type: dir}
  - {src: dist/dev/LICENSE, dst: /usr/share/doc/signet-dev/copyright}
  - {src: dist/dev/licenses, dst: /usr/share/doc/signet-dev/licenses, type: tree}
deb:
  signature: {key_file: "${SIGNING_KEY}"} # unsigned if empty
rpm:
  buildhost: localhost # the default would be the build machine's name
  signature: {key_file: "${SIGNING_KEY}"}
