#!/bin/sh
# archive.sh BINARY FILE: writes the archive that `tar -C / -xzf FILE` installs.
set -eu
tree=$(mktemp -d)
trap 'rm -rf "$tree"' EXIT
sh "$(dirname "$0")/stage.sh" "$1" /usr/local "$tree"
# Directories that a machine has already stay out of the archive, because tar would set their modes.
(cd "$tree" && find . -name '*holdfast*' -prune) | sort | tar -C "$tree" --owner=0 --group=0 --sort=name -czf "$2" -T -
