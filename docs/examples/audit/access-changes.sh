#!/bin/sh
# For each version of clients.yaml that replicas loaded, prints the time, the commit of your
# protected branch, and `signet client diff` against the version before. If the records show no
# earlier version, the first one is compared with the branch's preceding version. The script exits
# with an error if a version is in no commit of that branch.
#
# It needs Git and jq. Adjust the settings below, and run it alongside signet.yaml, with the records
# of the period and of the time before it:
#
#   sh access-changes.sh REPOSITORY 2026-11-01 2026-12-01 --records 'records/*'
#
# It handles one file named clients.yaml. With a directory of files, find each hash from the
# report's events with sha256sum instead. The script cannot show:
#
# - Who approved a change. A commit's author and date are only what its committer claims.
# - Changes to signet.yaml, because it evaluates every version with the current one.
# - Changes to a key or CA file alone, or to keys at a URL, because the records hash only the
#   clients file.
# - Which entries of a rejected version took effect (docs/reference/clients-yaml.md#invalid-entries).
# - Versions in missing records, unless you add --vault-log or set auditor.vault_log. Otherwise,
#   the report says "inconclusive" on stderr, and the script continues.
set -eu

# With Helm, replicas load the file that the chart renders, so set file to your values.yaml, and
# chart to the directory of the chart version that you deployed. That needs the yq that wraps jq,
# whose -j adds no newline. In Mike Farah's yq, -j prints JSON, so no hash would match.
branch=main
file=clients.yaml
chart=

# extract COMMIT DIRECTORY: writes that commit's clients.yaml to the directory.
extract() {
  if [ -z "$chart" ]; then
    git archive "$1:$(dirname "$file" | sed 's/^[.]$//')" | tar -xC "$2"
  else
    git show "$1:$file" | helm template signet "$chart" --values - |
      yq -j 'select(.kind == "ConfigMap" and .metadata.name == "signet-clients") | .data["clients.yaml"]' > "$2/clients.yaml"
  fi
}

repository=$1 since=$2 until=$3 status=0 previous='' last=''
shift 3
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# A fresh clone, because a repository's own configuration can make Git run programs.
git clone --quiet --bare --no-local "$repository" "$work/git"
export GIT_DIR="$work/git" TZ=UTC
git log --first-parent --reverse --format='%H %cd' --date=format-local:%FT%T "refs/heads/$branch" -- "$file" > "$work/commits"
while read -r commit date; do
  mkdir "$work/$commit"
  extract "$commit" "$work/$commit"
  echo "$commit $date $(sha256sum "$work/$commit/clients.yaml")"
done < "$work/commits" > "$work/hashes"
mkdir "$work/nothing" && echo 'clients: []' > "$work/nothing/clients.yaml"

signet audit report --format json --until "$until" "$@" > "$work/report" || status=$?
# Without Vault's log, the report is inconclusive, but it still lists the versions.
if [ "$status" = 1 ] && [ "$(jq -r '.comparison.verdict + " " + .summary.chain' "$work/report")" = "not_compared intact" ]; then
  status=0
fi
jq -r --arg since "$since" '.clients_changes
  | if .left_out > 0 then error("too many changes: pass fewer records") else .listed end
  | map({time} + ({state: "loaded", sum: (.loaded, .repeated)[]?}, {state: "rejected", sum: .rejected[]?}))
  | (map(select(.time < $since and .state == "loaded") | .state = "in effect") | last // empty), (.[] | select(.time >= $since))
  | "\(.time) \(.sum) \(.state)"' "$work/report" > "$work/versions"

while read -r time sum state; do
  [ "$sum" != "$last" ] || continue
  last=$sum
  match=$(awk -v sum="$sum" -v time="$time" '$3 == sum && (!found || $2 <= time) {found = $1 " " (NR > 1 ? before : "nothing")}
    {before = $1} END {print found}' "$work/hashes")
  [ -n "$match" ] || { echo "== $time $state: NOT IN $branch: SHA-256 $sum"; status=1; continue; }
  commit=${match% *} old=${previous:-${match#* }}
  git log -1 --format="== $time $state: %H %s (%an, %cd)" --date=iso-local "$commit"
  [ "$state" = rejected ] || previous=$commit
  [ "$state" != "in effect" ] || continue
  echo "compared with $old"
  [ "$old" != "$commit" ] || continue
  signet client diff . . --old-clients "$work/$old/clients.yaml" --new-clients "$work/$commit/clients.yaml" || [ "$state" = rejected ] || status=1
done < "$work/versions"
exit "$status"
