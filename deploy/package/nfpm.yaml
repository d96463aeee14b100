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
  # Stops dpkg from removing the directory that an older package owned. tmpfiles.conf sets its owner.
  - {dst: /etc/signet, type: dir, packager: deb}
  - {src: LICENSE, dst: /usr/share/doc/signet/copyright, packager: deb}
  # Debian's zsh looks only here.
  - {src: ../site-functions/_signet, dst: /usr/share/zsh/vendor-completions/_signet, type: symlink, packager: deb}
scripts:
  postinstall: deploy/package/postinstall.sh
  preremove: deploy/package/preremove.sh
  postremove: deploy/package/postremove.sh
deb:
  signature: {key_file: "${SIGNING_KEY}"} # unsigned if empty
rpm:
  buildhost: localhost # defaults to the build machine's name
  signature: {key_file: "${SIGNING_KEY}"}
overrides:
  deb:
    scripts: {preinstall: deploy/package/preinstall.sh}
    depends: [systemd | systemd-standalone-sysusers, systemd | systemd-standalone-tmpfiles]
    recommends: [ca-certificates]
  rpm:
    depends: [systemd]
    recommends: [ca-certificates]
