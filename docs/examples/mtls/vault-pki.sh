#!/bin/sh
# Issues client certificates from Vault's PKI engine; see docs/integrate/mtls.md. Fill in the role and
# its SPIFFE ID. Run it in the directory of clients.yaml, with a Vault token that may manage the
# pki mount, and copy pki-ca.pem to every replica whenever it changes.
#
#   vault-pki.sh create         creates the CA and the role, and writes pki-ca.pem
#   vault-pki.sh issue          writes a certificate and its key to orders.pem
#
# These are the three steps that replace the CA:
#
#   vault-pki.sh add-ca NAME    creates the next CA, such as workloads-2, and adds it to pki-ca.pem
#   vault-pki.sh use-ca NAME    issues from that CA
#   vault-pki.sh remove-old-ca  leaves only that CA in pki-ca.pem; wait for a day first
set -eu
role=orders
id=spiffe://example.com/shop/orders

new_ca() {
  vault write -field=certificate pki/root/generate/internal common_name="$1" issuer_name="$1" key_type=ec ttl=8760h
}

case ${1-} in
create)
  vault secrets enable -max-lease-ttl=8760h pki
  new_ca workloads-1 > pki-ca.pem
  vault write "pki/roles/$role" allowed_uri_sans="$id" \
    require_cn=false allow_localhost=false allow_ip_sans=false server_flag=false key_type=ec ttl=24h max_ttl=24h
  ;;
issue)
  # One file holds the key and the certificate, so that a single rename replaces both.
  umask 077
  vault write -field=certificate "pki/issue/$role" format=pem_bundle uri_sans="$id" > "$role.new"
  mv "$role.new" "$role.pem"
  ;;
add-ca)
  new_ca "$2" > next-ca.new
  mv next-ca.new next-ca.pem
  cat pki-ca.pem next-ca.pem > pki-ca.new
  mv pki-ca.new pki-ca.pem
  ;;
use-ca)
  vault write pki/config/issuers default="$2"
  ;;
remove-old-ca)
  mv next-ca.pem pki-ca.pem
  ;;
*)
  echo "usage: $0 create | issue | add-ca NAME | use-ca NAME | remove-old-ca" >&2
  exit 2
  ;;
esac
