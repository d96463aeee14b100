#!/bin/sh
# Replaces a name with an alias in the sub, from_subject and from_actors fields of issuance records,
# and in a command's --subject flag. It edits plain and compressed files in place, and needs jq.
#
#   sh erase.sh user:bob erased:1042 records/*
#
# Follow docs/security/personal-data.md. Write the reports first, because an edited
# record is a broken_chain finding. Stop the replica whose files you edit, because records written
# meanwhile would be lost.
#
# The script prints the lines that still contain the name: as part of another name, in an operator's
# --reason, or inside a log shipper's framing. Edit those that concern the person, but never delete
# a line, because its token would then appear to be forged.
set -eu
name=$1 alias=$2
shift 2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for file in "$@"; do
  gzip -dcf "$file" > "$work/old"
  jq -Rr --arg name "$name" --arg alias "$alias" '
    def erase: if . == $name then $alias elif . == "--subject=" + $name then "--subject=" + $alias else . end;
    (fromjson? | objects | . as $old
      | with_entries(if .key | IN("sub", "from_subject", "from_actors", "flags") then .value |= walk(erase) else . end)
      | select(. != $old) | tojson) // .' "$work/old" > "$work/new"
  grep -FH --label="$file" -- "$name" < "$work/new" || true
  cmp -s "$work/old" "$work/new" && continue
  case $file in *.gz) gzip < "$work/new" ;; *) cat "$work/new" ;; esac > "$file"
done
