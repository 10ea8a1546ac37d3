#!/bin/sh
# stage.sh BINARY PREFIX [DESTDIR]: installs the binary and all that belongs to it below DESTDIR.
# PREFIX is /usr for a package, and /usr/local otherwise. If BINARY is for another architecture,
# HOST_BINARY names one that runs here; it prints the shell completions.
set -eu
cd "$(dirname "$0")/.."
umask 022
binary=$1 prefix=$2 root=${3-}
share=$root$prefix/share
system=$root/etc
[ "$prefix" != /usr ] || system=$root/usr/lib

put() { install -D -m 644 "$@"; }

install -D -m 755 "$binary" "$root$prefix/bin/holdfast"
put config.example.toml "$root/etc/holdfast/holdfast.example.toml"
put systemd/holdfast.sysusers.conf "$system/sysusers.d/holdfast.conf"
for unit in systemd/*.service systemd/*.timer; do
	sed "s|/usr/local|$prefix|g" "$unit" | put /dev/stdin "$system/systemd/system/${unit##*/}"
done
gzip -9nc packaging/holdfast.1 | put /dev/stdin "$share/man/man1/holdfast.1.gz"

for completion in bash:bash-completion/completions/holdfast zsh:zsh/site-functions/_holdfast fish:fish/vendor_completions.d/holdfast.fish; do
	script=$("${HOST_BINARY:-$binary}" completion "${completion%%:*}")
	printf '%s\n' "$script" | put /dev/stdin "$share/${completion#*:}"
done

# The manual, and the files that it links to.
for file in README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md LICENSE config.example.toml test/differential/differences.md \
	node/example_test.go examples/*/main.go $(find docs systemd examples contrib -type f ! -name '*.go' ! -path '*/testdata/*'); do
	put "$file" "$share/doc/holdfast/$file"
done
