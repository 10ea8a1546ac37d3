#!/bin/sh
# `make dist`: binaries, .tar.gz files, packages, the container image and checksums in dist/, for each of ARCHES.
# `make image` passes the operand "image", and gets only holdfast-image.tar.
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

# build ARCH FILE
build() {
	GOOS=linux GOARCH=${1%v7} GOARM=7 $go build -pgo packaging/cpu.pprof -ldflags "-s -w -X main.version=$VERSION" -o "$2" .
}

# image FILE PREFIX: packs the binaries PREFIXamd64 and PREFIXarm64, as far as ARCHES has them.
image() {
	file=$1 prefix=$2
	set --
	for arch in $image_arches; do
		set -- "$@" "$arch=$prefix$arch"
	done
	$go build -C packaging/tools -o "$work/image" ./image
	"$work/image" "$file" "$VERSION" "$@"
}

image_arches=$(printf '%s\n' $ARCHES | sed /armv7/d | sort -u)
if [ "${1-}" = image ]; then
	[ -n "$image_arches" ] || { echo "ARCHES=$ARCHES, but the image is for amd64 and arm64" >&2 && exit 1; }
	for arch in $image_arches; do
		build "$arch" "$work/$arch"
	done
	image holdfast-image.tar "$work/"
	echo holdfast-image.tar
	exit
fi

# The tools have a module of their own, so that their dependencies stay out of the program's go.mod.
$go build -C packaging/tools -o "$work/nfpm" github.com/goreleaser/nfpm/v2/cmd/nfpm
$go build -o "$work/holdfast" .
export VERSION HOST_BINARY="$work/holdfast"
rm -rf "$dist"
mkdir "$dist"
for arch in $ARCHES; do
	binary=$dist/holdfast_${VERSION}_linux_$arch tree=$work/$arch
	build "$arch" "$binary"
	sh packaging/archive.sh "$binary" "$binary.tar.gz"
	sh packaging/stage.sh "$binary" /usr "$tree"
	ln -s "$source/packaging" "$tree/packaging"
	for format in deb rpm; do
		(cd "$tree" && ARCH=$(echo "$arch" | tr -d v) "$work/nfpm" package --config packaging/nfpm.yaml --packager $format --target "$dist" >/dev/null)
	done
done
[ -z "$image_arches" ] || image "$dist/holdfast_${VERSION}_image.tar" "$dist/holdfast_${VERSION}_linux_"
cd "$dist"
sha256sum holdfast* >SHA256SUMS
ls -1
