#!/bin/sh
# Installs Mainstay @VERSION@: downloads the binary for this machine, verifies it, and puts it in $PREFIX/bin.
set -eu

usage='usage: [PREFIX=/usr/local] sh install.sh [URL or DIRECTORY with the files of the release]'

# packaging/release.sh fills these in.
version='@VERSION@'
release_url='@URL@'
checksums='
@CHECKSUMS@
'

fail() {
	echo "error: $*" >&2
	exit 1
}

has() { command -v "$1" >/dev/null; }

# Prints this machine's system as the archives name it, such as linux_amd64.
system() {
	case $(uname -m) in
	x86_64) arch=amd64 ;;
	aarch64) arch=arm64 ;;
	*) arch=$(uname -m) ;;
	esac
	echo "$(uname -s | tr '[:upper:]' '[:lower:]')_$arch"
}

download() { # SOURCE FILE
	if [ "${1#*://}" = "$1" ]; then
		cp "$1" "$2"
	elif has curl; then
		curl --fail --silent --show-error --location --output "$2" "$1"
	elif has wget; then
		wget -q -O "$2" "$1"
	else
		fail "install curl or wget, and try again"
	fi
}

sha256() { # FILE
	if has sha256sum; then sha256sum <"$1"; else shasum -a 256 <"$1"; fi | cut -d ' ' -f 1
}

check_free_space() {
	needed_mib=200 # for the archive and the binary in it
	free_mib=$(df -Pk "$bin" 2>/dev/null | awk 'NR == 2 { print int($4 / 1024) }')
	if [ -n "$free_mib" ] && [ "$free_mib" -lt "$needed_mib" ]; then
		fail "$bin has $free_mib MiB free, but installing needs $needed_mib MiB: free some space, or set PREFIX"
	fi
}

print_next_steps() {
	found=$(command -v mainstay || true)
	if [ -z "$found" ]; then
		echo "Add $bin to your PATH."
	elif [ ! "$found" -ef "$bin/mainstay" ]; then
		echo "Your PATH finds $found first. Remove that, or put $bin before it."
	fi
	if [ "$(uname -s)" = Linux ]; then
		has dockerd || echo "To run containers here, install Docker Engine."
		has nft || echo "To run containers here, install nftables."
	fi
	if [ -n "$is_upgrade" ]; then
		echo "Running services keep the old version until you restart them."
	fi
}

main() {
	source=${1:-$release_url}
	case $source in
	-h | --help) echo "$usage" && return ;;
	-*) fail "$usage" ;;
	esac
	prefix=${PREFIX:-/usr/local}
	bin=${prefix%/}/bin
	name=mainstay_${version}_$(system)
	archive=$name.tar.gz
	want=$(echo "$checksums" | awk -v file="$archive" '$2 == file { print $1 }')
	[ -n "$want" ] || fail "Mainstay $version has no binary for $(system): build it from source"
	has sha256sum || has shasum || fail "install sha256sum, and try again: without it, the download cannot be verified"
	umask 022 # other users run the binary too
	if ! mkdir -p "$bin" || [ ! -w "$bin" ]; then
		fail "cannot write to $bin: run this as root, or set PREFIX, for example to ~/.local"
	fi

	check_free_space

	# The work directory is beside the binary, so that a rename replaces it, even while it runs.
	work=$(mktemp -d "$bin/.mainstay.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	trap 'exit 1' HUP INT TERM
	download "${source%/}/$archive" "$work/$archive" ||
		fail "cannot get $archive from $source: pass a URL or a directory that has it"
	got=$(sha256 "$work/$archive")
	[ "$got" = "$want" ] || fail "$archive has the checksum $got, but the release has $want: nothing was installed"

	tar -xzf "$work/$archive" -C "$work" "$name/mainstay"
	chmod 755 "$work/$name/mainstay"
	is_upgrade=
	[ ! -e "$bin/mainstay" ] || is_upgrade=yes
	mv -f "$work/$name/mainstay" "$bin/mainstay"
	echo "Installed Mainstay $version as $bin/mainstay."
	print_next_steps
}

# This is the last line, so that a script that was cut off in a pipe does nothing.
main "$@"
