#!/bin/sh
set -e
# On final removal, dpkg passes "purge" and rpm passes 0.
case $1 in
purge | 0) ;;
*) exit 0 ;;
esac
root=${DPKG_ROOT:-}
if [ ! -e "$root/etc/signet/signet.yaml" ]; then
	rm -f "$root/etc/signet/records" # the symlink created by tmpfiles.conf
fi
left=
for dir in /etc/signet /var/lib/signet /var/lib/signet-audit /var/log/signet; do
	rmdir "$root$dir" 2>/dev/null || true # only if empty
	[ ! -e "$root$dir" ] || left="$left $dir"
done
if [ -n "$left" ]; then
	cat <<END
signet: the following were not deleted:$left, and the signet:* keys in Redis.
The Vault credentials are still valid. Anyone with this host's SecretID can sign tokens
until you destroy it. If you use AppRole with the default role names, run:
  tr -d '\\n' < /etc/signet/credentials/secret_id |
    vault write auth/approle/role/signet-issuer/secret-id/destroy secret_id=-
Do the same for /etc/signet/keeper/secret_id and the signet-keeper role.
END
fi
