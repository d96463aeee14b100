#!/bin/sh
# Copies the licenses of Go and of every module that the given Go packages link, including license
# files in subdirectories. Usage: GO=go licenses.sh DIR PACKAGE...
set -eu
target=$1
shift
mkdir -p "$target/go"
root=$($GO env GOROOT)
[ -e "$root/LICENSE" ] || root=$root/.. # Homebrew keeps the license above GOROOT
cp "$root/LICENSE" "$target/go"
modules=$($GO list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}} {{.Dir}}{{end}}{{end}}' "$@")
echo "$modules" | sort -u |
	while read -r module dir; do
		(cd "$dir" && find . -type f \( -iname 'licen[sc]e*' -o -iname 'copying*' -o -iname 'notice*' -o -iname 'patents*' \) ! -name '*.go') |
			while read -r license; do
				mkdir -p "$target/$module/$(dirname "$license")"
				cat "$dir/$license" >"$target/$module/$license" # cp would keep the read-only mode from the module cache
			done
		[ -d "$target/$module" ] || { echo "$0: $module has no license file" >&2; exit 1; }
	done
