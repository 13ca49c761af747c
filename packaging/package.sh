#!/usr/bin/env bash
# Packs a Linux binary as a .deb or .rpm, and prints the package's path. $BIN has mainstay and mainstay.1 for this machine.
# Usage: packaging/package.sh deb|rpm GOARCH BINARY OUTPUT-DIRECTORY
set -euo pipefail
cd "$(dirname "$0")/.."
format=$1 binary=$3 out=$4
umask 022
STAGE=$(mktemp -d)
trap 'rm -rf "$STAGE"' EXIT
ARCH=$2
VERSION=$(packaging/version.sh)
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct 2>/dev/null || date +%s)
export STAGE ARCH VERSION SOURCE_DATE_EPOCH

BINARY=$binary DESTDIR=$STAGE PREFIX=/usr packaging/install.sh install
gzip -9n "$STAGE/usr/share/man/man1/mainstay.1"
packaging/licenses.sh linux "$ARCH" >"$STAGE/usr/share/doc/mainstay/THIRD-PARTY-LICENSES"
if [ "$format" = deb ]; then
	mv "$STAGE/usr/share/zsh/site-functions" "$STAGE/usr/share/zsh/vendor-completions" # where Debian's zsh looks
	cp LICENSE "$STAGE/usr/share/doc/mainstay/copyright"
fi
find "$STAGE" -exec touch --date="@$SOURCE_DATE_EPOCH" {} +

# Each file is listed by itself. With nfpm's type "tree", an rpm would own /usr/bin and conflict with the system's packages.
config=$STAGE/nfpm.yaml
{
	cat packaging/nfpm.yaml
	echo contents:
	(cd "$STAGE" && find usr/share/doc/mainstay -type d | LC_ALL=C sort | sed 's|.*|- {dst: /&, type: dir}|')
	(cd "$STAGE" && find usr -type f | LC_ALL=C sort | sed "s|.*|- {dst: /&, src: $STAGE/&}|")
} >"$config"
package=$out/mainstay_${VERSION}_$ARCH.$format
go run -modfile=hack/tools/go.mod github.com/goreleaser/nfpm/v2/cmd/nfpm \
	package --config "$config" --packager "$format" --target "$package" >/dev/null
echo "$package"
