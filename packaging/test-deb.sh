#!/usr/bin/env bash
# Installs the Debian package, deploys the shop as in docs/running/first-deploy.md, and removes the package again.
# It changes the system, so run it only on a disposable machine: Debian or Ubuntu, with systemd and the internet.
# Usage, as root: packaging/test-deb.sh bin/mainstay_*.deb
set -euo pipefail
fail() { echo "error: $*" >&2; exit 1; }
[ $# = 1 ] || fail "usage: packaging/test-deb.sh PACKAGE"
[ "$(id -u)" = 0 ] || fail "run this as root"
[ -d /run/systemd/system ] || fail "this machine does not run systemd"
for path in /etc/mainstay /var/lib/mainstay ~/shop ~/mainstay-shop.key; do
	[ ! -e "$path" ] || fail "$path exists: use a new machine"
done
package=$(realpath "$1")
example=$(realpath "$(dirname "$0")/../examples/shop") # some images leave out /usr/share/doc

diagnose() {
	mainstay status || true
	docker ps --all || true
	journalctl --unit mainstay-up --no-pager --lines 200
}
trap '[ $? = 0 ] || diagnose' EXIT
request() { curl --fail --silent --show-error --max-time 10 --noproxy '*' "$@" http://localhost/; }
set -x

# Set up the server.
export DEBIAN_FRONTEND=noninteractive
packages=("$package" git curl restic)
command -v dockerd || packages+=(docker.io)
apt-get update
apt-get install -y "${packages[@]}"

# Prepare the repository. Without a Git host and a DNS name, the shop is served at localhost, over HTTP.
cp -r "$example" ~/shop
cd ~/shop
git init -b main
mainstay init </dev/null
GIT_EDITOR='echo POSTGRES_PASSWORD=correct-horse >' mainstay secret edit production.sops.env
mainstay lint
git add .
git -c user.name=Test -c user.email=test@example.com commit -m 'Add the shop'

# Start Mainstay, and place an order.
mainstay up --repo . --key-file ~/mainstay-shop.key --install
systemctl is-enabled mainstay-up
mainstay wait --timeout 10m
request --retry 10 --retry-all-errors | grep 'Orders: 0'
request --data item=teapot
request | grep 'Orders: 1'

# Removing the package stops the service, but no container. Purging it keeps the data.
apt-get remove -y mainstay
[ ! -e /usr/bin/mainstay ] || fail "the binary is still installed"
if systemctl is-active mainstay-up; then fail "the service still runs"; fi
docker ps --format '{{.Names}}' | grep -E '^(shop-db-1|ms_db_)'
apt-get purge -y mainstay
[ ! -e /etc/mainstay/up.yaml ] || fail "purging has kept the service's flags"
[ -d /var/lib/mainstay ] || fail "purging has deleted the data"
