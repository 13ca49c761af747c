#!/usr/bin/env bash
# Takes the Debian package through its life on a server. It changes the system, so run it only on a disposable machine:
# Debian or Ubuntu, with systemd, and with the internet or the shop's base images.
#
# Usage, as root: packaging/test-deb.sh PACKAGE [STEP...]
# Without steps, it runs deploy, upgrade and remove.
set -euo pipefail
fail() { echo "error: $*" >&2; exit 1; }
[ $# -ge 1 ] || fail "usage: packaging/test-deb.sh PACKAGE [STEP...]"
[ "$(id -u)" = 0 ] || fail "run this as root"
[ -d /run/systemd/system ] || fail "this machine does not run systemd"
package=$(realpath "$1")
shift
[ $# -gt 0 ] || set -- deploy upgrade remove
example=$(realpath "$(dirname "$0")/../examples/shop") # some images leave out /usr/share/doc
export DEBIAN_FRONTEND=noninteractive

request() { curl --fail --silent --show-error --max-time 30 --noproxy '*' "$@" http://localhost/; }
commit() { git add . && git -c user.name=Test -c user.email=test@example.com commit -m "$1"; }
shop_containers() { docker ps --quiet --filter name=^shop- | xargs docker inspect -f '{{.Name}} {{.State.StartedAt}}' | sort; }

# deploy follows docs/running/first-deploy.md. Without a Git host and a DNS name, the shop is at http://localhost.
deploy() {
	for path in /etc/mainstay /var/lib/mainstay ~/shop ~/mainstay-shop.key; do
		[ ! -e "$path" ] || fail "$path exists: use a new machine"
	done
	local packages=("$package" git curl restic)
	command -v dockerd || packages+=(docker.io)
	apt-get update
	apt-get install -y "${packages[@]}"

	mkdir -p /mnt/nas/backups
	cp -r "$example" ~/shop
	cd ~/shop
	git init -b main
	mainstay init --backups /mnt/nas/backups </dev/null
	GIT_EDITOR='echo POSTGRES_PASSWORD=correct-horse >' mainstay secret edit production.sops.env
	mainstay lint
	commit 'Add the shop'

	mainstay up --repo . --key-file ~/mainstay-shop.key --install
	systemctl is-enabled mainstay-up
	mainstay wait --timeout 20m
	request --retry 10 --retry-all-errors | grep 'Orders: 0'
	request --data item=teapot
	request | grep 'Orders: 1'
}

# upgrade installs the same code as a later version. That must restart the service, but no container of the shop.
upgrade() {
	local later=/tmp/mainstay-later containers service
	dpkg-deb --raw-extract "$package" $later
	sed -i 's/^Version: .*/&+later/' $later/DEBIAN/control
	rm -f $later/DEBIAN/md5sums
	echo later >>$later/usr/bin/mainstay
	dpkg-deb -Znone --build $later $later.deb

	containers=$(shop_containers)
	apt-get install -y $later.deb
	service=$(systemctl show --property MainPID --value mainstay-up)
	cmp /proc/"$service"/exe $later/usr/bin/mainstay || fail "the service still runs the old binary"
	cd ~/shop
	git -c user.name=Test -c user.email=test@example.com commit --allow-empty -m 'Change nothing'
	mainstay wait --timeout 10m
	[ "$(shop_containers)" = "$containers" ] || fail "the upgrade has restarted a container of the shop"

	sed -i 's/Hello from/Greetings from/' shop.py
	commit 'Change the greeting'
	mainstay wait --timeout 20m
	request | grep 'Greetings from'
}

# remove checks that removing the package stops the service, but no container, and that purging it keeps the data.
remove() {
	local containers
	containers=$(shop_containers)
	apt-get remove -y mainstay
	[ ! -e /usr/bin/mainstay ] || fail "the binary is still installed"
	if systemctl is-active mainstay-up; then fail "the service still runs"; fi
	apt-get purge -y mainstay
	[ ! -e /etc/mainstay/up.yaml ] || fail "purging has kept the service's flags"
	[ -d /var/lib/mainstay ] || fail "purging has deleted the data"
	[ "$(shop_containers)" = "$containers" ] || fail "removing the package has stopped a container of the shop"
	request | grep 'Orders: [1-9]'
}

diagnose() {
	mainstay status || true
	docker ps --all || true
	journalctl --unit mainstay-up --no-pager --lines 200
}
trap '[ $? = 0 ] || diagnose' EXIT
set -x
for step; do
	case $step in
	deploy | upgrade | remove) "$step" ;;
	*) fail "unknown step: $step" ;;
	esac
done
