#!/bin/sh
# The second half of `make test-dist`: runs the demo of each ARM binary in dist/, and the store's
# tests, under qemu-user.
set -eu
cd "$(dirname "$0")/.."
for arch in $ARCHES; do
	case $arch in
	arm64) qemu=qemu-aarch64 ;;
	armv7) qemu=qemu-arm ;;
	*) continue ;;
	esac
	echo "== $arch under $qemu"
	$qemu dist/holdfast_*_linux_$arch demo
	GOARCH=${arch%v7} GOARM=7 ${GO:-go} test -exec $qemu -short -timeout 60m ./wal/...
done
