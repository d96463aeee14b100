#!/bin/sh
# Copies a replica's issuance records or a Vault node's audit log from their source to the audit
# host, to restore lines that the shipper lost. It changes no existing file.
#
#   sh restore.sh AUDIT_HOST signet|vault SOURCE DAY [AGE]
#   sh restore.sh audit.example.com signet app1 20261115
#   sh restore.sh deploy/audit-collector vault pod/vault-0 20261115
#
# DAY is the last day of the gap. From a host, the script copies the files that changed in the last
# AGE days, by default 3. It reaches hosts with ssh and sudo, and the namespaces signet and vault
# with kubectl. SOURCE can also be a local file whose path starts with ./ or /.
#
# Follow docs/audit/lost-lines.md#restore-lost-lines.
set -eu

fail() {
  echo "restore.sh: $*" >&2
  exit 1
}

[ $# -eq 4 ] || [ $# -eq 5 ] || fail 'usage: sh restore.sh AUDIT_HOST signet|vault SOURCE DAY [AGE]'
audit_host=$1 log=$2 source=$3 day=$4 age=${5:-3}
name=${source##*/}

# These values reach a remote shell, and the job would never read a copy under a wrong name.
case $audit_host in '' | -*) fail "\"$audit_host\" is not a host name" ;; esac
case $log in signet | vault) ;; *) fail "the log must be signet or vault, not \"$log\"" ;; esac
case $source in -*) fail "\"$source\" is not a host, a pod or a file" ;; esac
case $name in '' | *[!A-Za-z0-9@._-]*) fail "\"$source\" is not a host, a pod or a file" ;; esac
case $day in 20[0-9][0-9][01][0-9][0-3][0-9]) ;; *) fail "DAY must look like 20261115, not \"$day\"" ;; esac
case $age in *[!0-9]*) fail "AGE must be a number of days, not \"$age\"" ;; esac

read_source() {
  case $log:$source in
    *:/* | *:./*) gzip -cdf < "$source" ;;
    signet:*/*) kubectl -n signet logs "$source" ;;
    vault:*/*) kubectl -n vault exec "$source" -c vault -- sh -c 'cat $(ls -tr /vault/audit/shipped.log*)' ;;
    *) ssh "$source" "sudo find /var/log/$log -maxdepth 1 -type f -mtime -$age -exec ls -tr {} + | sudo xargs zcat -f" ;;
  esac
}

# The job sees the copy only once it has arrived whole.
restored=$log.$name.restored.$(date +%s).$$.gz
publish="cd recent/$day; gzip -t < part.$name; mv part.$name $restored"
store() {
  case $audit_host in
    */*) kubectl -n signet exec -i "$audit_host" -c archive -- sh -ec "mkdir -p recent/$day; cat > recent/$day/part.$name; $publish" ;;
    *) ssh "$audit_host" "sudo sh -ec 'cd /srv/logs; install -D -m 640 -g signet /dev/stdin recent/$day/part.$name; $publish'" ;;
  esac
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
read_source > "$work/$name" || fail "cannot read $source; nothing was restored"
[ -s "$work/$name" ] || fail "$source has no lines; check the name, and for a host, raise AGE"

if ! gzip < "$work/$name" | store; then
  trap - EXIT # the source may lose the lines before the next attempt
  fail "cannot write to $audit_host; repeat the command with $work/$name as SOURCE, and then delete that file"
fi
echo "restored recent/$day/$restored"
