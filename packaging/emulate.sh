#!/bin/sh
# The second half of `make test-dist`: runs the demo of each ARM binary in dist/, and the store's
# tests, under qemu-user.
set -eu
cd "$(dirname "$0")/.."
# These tests start their own binary, which the kernel cannot run without qemu, or are exhaustive.
skipped='PowerCuts|TestForcedFailures|TestEvery'
# qemu ignores the advice MADV_RANDOM, so one page of the index brings its neighbours into the cache.
skipped="$skipped|TestScrubLeavesThePageCacheAlone"
for arch in $ARCHES; do
	case $arch in
	# qemu keeps a record of every page that was ever mapped. Without a bound on the addresses, the tests fill any RAM.
	arm64) qemu='qemu-aarch64 -R 64G' ;;
	armv7) qemu=qemu-arm ;;
	*) continue ;;
	esac
	echo "== $arch under $qemu"
	$qemu dist/holdfast_*_linux_$arch demo
	GOARCH=${arch%v7} GOARM=7 ${GO:-go} test -exec "$qemu" -timeout 60m -skip "$skipped" ./wal/...
done
