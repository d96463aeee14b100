# Used by deploy/package/build.sh, which sets the variables and lays out the files.
name: signet
version: ${VERSION}
arch: ${ARCH}
section: net
maintainer: Signet maintainers <maintainers@signet.invalid>
description: |
  JWT signing service whose keys stay in HashiCorp Vault
  Signet signs JWTs with Vault's transit engine, publishes the JWKS,
  and stores refresh token sessions in Redis.
license: Apache-2.0
contents:
  - {src: dist/root/usr, dst: /usr, type: tree}
  - {src: dist/root/etc, dst: /etc, type: config|noreplace|tree}
  # The previous package owns this directory, so dpkg would remove it on upgrade if it were not listed here.
  # tmpfiles.conf sets the directory's user and group.
  - {dst: /etc/signet, type: dir, packager: deb}
  - {src: LICENSE, dst: /usr/share/doc/signet/copyright, packager: deb}
  # Debian's zsh looks for packaged completions only in vendor-completions.
  - {src: ../site-functions/_signet, dst: /usr/share/zsh/vendor-completions/_signet, type: symlink, packager: deb}
scripts:
  postinstall: deploy/package/postinstall.sh
  preremove: deploy/package/preremove.sh
  postremove: deploy/package/postremove.sh
deb:
  signature: {key_file: "${SIGNING_KEY}"} # unsigned if empty
rpm:
  buildhost: localhost # the default would be the build machine's name
  signature: {key_file: "${SIGNING_KEY}"}
overrides:
  deb:
    depends: [systemd | systemd-standalone-sysusers, systemd | systemd-standalone-tmpfiles]
    recommends: [ca-certificates]
  rpm:
    depends: [systemd]
    recommends: [ca-certificates]
