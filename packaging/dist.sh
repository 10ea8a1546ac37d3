#!/bin/sh
# `make dist`: binaries, .tar.gz files, packages and checksums in dist/, for each of ARCHES.
set -eu
cd "$(dirname "$0")/.."
source=$PWD dist=$PWD/dist go=${GO:-go}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Both package formats accept these versions, and sort them in the order of the commits:
# 1.2.3 at the tag v1.2.3, 1.2.3+4.gabcdef0 four commits later, and 1.2.3~rc1 at the tag v1.2.3-rc1.
if [ -z "${VERSION-}" ]; then
	VERSION=$(git describe --tags --match 'v[0-9]*' 2>/dev/null) ||
		VERSION=$(sed -n 's/^const release = "\(.*\)"$/\1/p' cli/version.go)-$(git rev-list --count HEAD)-g$(git rev-parse --short HEAD)
fi
VERSION=$(echo "$VERSION" | sed 's/^v//; s/-\([0-9]*\)-g/+\1.g/; s/-/~/g')
case $VERSION in
[!0-9]* | *[!0-9A-Za-z.+~]*) echo "VERSION=$VERSION: a version looks like 1.2.3 or 1.2.3-rc1" >&2 && exit 1 ;;
esac
for arch in $ARCHES; do
	case $arch in
	amd64 | arm64 | armv7) ;;
	*) echo "ARCHES has $arch, but the architectures are amd64, arm64 and armv7" >&2 && exit 1 ;;
	esac
done

# nfpm has a module of its own, so that its dependencies stay out of the program's go.mod.
$go build -C packaging/tools -o "$work/nfpm" github.com/goreleaser/nfpm/v2/cmd/nfpm
$go build -o "$work/holdfast" .
export VERSION HOST_BINARY="$work/holdfast"
rm -rf "$dist"
mkdir "$dist"
for arch in $ARCHES; do
	binary=$dist/holdfast_${VERSION}_linux_$arch tree=$work/$arch
	GOOS=linux GOARCH=${arch%v7} GOARM=7 $go build -pgo packaging/cpu.pprof -ldflags "-s -w -X main.version=$VERSION" -o "$binary" .
	sh packaging/archive.sh "$binary" "$binary.tar.gz"
	sh packaging/stage.sh "$binary" /usr "$tree"
	ln -s "$source/packaging" "$tree/packaging"
	for format in deb rpm; do
		(cd "$tree" && ARCH=$(echo "$arch" | tr -d v) "$work/nfpm" package --config packaging/nfpm.yaml --packager $format --target "$dist" >/dev/null)
	done
done
cd "$dist"
sha256sum holdfast* >SHA256SUMS
ls -1
