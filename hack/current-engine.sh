#!/usr/bin/env bash
# Unpacks the Docker Engine and Compose of Debian unstable into the user's cache, where test/testhost finds them.
# Nothing is installed, and the machine's own engine is not touched. Usage: hack/current-engine.sh [--refresh]
set -euo pipefail
engine=${XDG_CACHE_HOME:-$HOME/.cache}/mainstay/engine
if [ -d "$engine" ] && [ "${1:-}" != --refresh ]; then exit 0; fi

fail() { printf 'error: %s\n' "$*" >&2; exit 1; }
command -v apt-get >/dev/null || fail "the current Docker Engine comes from Debian's packages, which needs apt-get"
echo "unpacking the Docker Engine of Debian unstable into $engine" >&2
mkdir -p "$(dirname "$engine")"
work=$(mktemp -d "$engine.XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"

# The machine's own mirror has unstable too. Separate lists keep its packages out of later installations.
debian_mirror() { echo "${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)}"; }
[ -n "$(debian_mirror)" ] || apt-get update -qq
[ -n "$(debian_mirror)" ] || fail "apt knows no Debian mirror: install debian-archive-keyring, and set DEBIAN_MIRROR"
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $(debian_mirror) sid main" >sid.list
mkdir -p lists/partial cache engine
touch status
apt_sid() {
	apt-get -qq -o Dir::Etc::sourcelist="$work/sid.list" -o Dir::Etc::sourceparts=- -o Dir::State::lists="$work/lists" \
		-o Dir::State::status="$work/status" -o Dir::Cache="$work/cache" -o APT::Sandbox::User="$(id -un)" "$@"
}
apt_sid update
# runc is missing on purpose: that of unstable needs a newer C library, and the installed one works.
apt_sid download docker.io docker-cli containerd docker-compose
for package in ./*.deb; do dpkg-deb -x "$package" files; done
cp files/usr/sbin/{dockerd,docker-proxy} files/usr/bin/{docker,containerd,containerd-shim-runc-v2} \
	files/usr/libexec/docker/cli-plugins/docker-compose engine/

# Unstable changes daily, so its programs may stop running on this machine's libraries.
for program in docker dockerd docker-proxy containerd docker-compose; do
	"engine/$program" --version >&2 || fail "$program of Debian unstable does not run on this machine"
done
rm -rf "$engine"
mv engine "$engine"
