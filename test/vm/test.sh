#!/usr/bin/env bash
# Tests what needs a real boot: it installs the package in a virtual machine, deploys the shop, cuts the power while
# PostgreSQL writes, boots, upgrades, and removes the package. Usage, as root: test/vm/test.sh PACKAGE
set -euo pipefail
package=$(realpath "${1:?usage: test/vm/test.sh PACKAGE}")
cd "$(dirname "$0")/../.."
. test/vm/vm.sh
cache=${XDG_CACHE_HOME:-$HOME/.cache}/mainstay
vm=$(mktemp -d)
trap 'vm_cut_power; rm -rf --one-file-system "$vm"' EXIT

# prepare_machine caches a server that has stand-ins for the shop's base images, because there is no registry.
prepare_machine() {
	say "creating the machine, once"
	vm_create
	vm_boot
	say "creating the base images"
	local path=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/usr/lib/postgresql/15/bin
	vm_ssh "docker import --change 'ENV PATH=$path' - frameworks:1" <"$cache/frameworks.tar"
	printf 'FROM frameworks:1\nRUN ln -s /bin/true /usr/local/bin/pip\n' |
		vm_ssh DOCKER_BUILDKIT=0 docker build -q -t python:3.11-slim -
	tar -c -C test/e2e/testdata/apps/images/postgres . | vm_ssh DOCKER_BUILDKIT=0 docker build -q -t postgres:15 -
	vm_shut_down
	rm -rf "$cache/vm.new"
	cp -a --sparse=always "$vm" "$cache/vm.new"
	mv "$cache/vm.new" "$cache/vm"
}

step() {
	say "$1"
	vm_ssh packaging/test-deb.sh mainstay.deb "$1"
}

# order_until_power_cut keeps the acknowledged orders outside the machine, where the power cut cannot lose them.
order_until_power_cut() {
	local orders=200 deadline=$((SECONDS + 600))
	say "cutting the power after $orders orders"
	: >"$vm/acknowledged"
	vm_ssh 'for i in $(seq 100000); do curl -fso /dev/null -d item=order-$i http://localhost/ && echo order-$i; done' \
		>>"$vm/acknowledged" 2>/dev/null &
	until [ "$(wc -l <"$vm/acknowledged")" -ge $orders ]; do
		[ $SECONDS -lt $deadline ] || fail "the shop took only $(wc -l <"$vm/acknowledged") orders"
		sleep 0.1
	done
	vm_cut_power
	wait $! || true # the connection has broken
}

# await COMMAND repeats a command on the machine until it succeeds.
await() {
	local deadline=$((SECONDS + 900))
	until vm_ssh "$1" >"$vm/output" 2>&1; do
		[ $SECONDS -lt $deadline ] || fail "$1: $(cat "$vm/output"; vm_ssh mainstay status)"
		sleep 5
	done
	cat "$vm/output"
}

check_recovery() {
	say "waiting for the shop to return by itself"
	await 'curl -fsS http://localhost/'
	await 'mainstay health'
	vm_ssh "mainstay exec shop/db -- psql -U shop -At -c 'select item from orders'" >"$vm/stored"
	if grep -vxFf "$vm/stored" "$vm/acknowledged"; then fail "the power cut has lost these orders"; fi
	say "all $(wc -l <"$vm/acknowledged") acknowledged orders are there"
	await 'mainstay backup list | grep "can be restored to any second"'
}

# check_cpu_weights fails if a container would get less CPU time than one of plain Docker, whose weight is 100.
check_cpu_weights() {
	vm_ssh 'cat /sys/fs/cgroup/mainstay.slice/{,docker-*/}cpu.weight' >"$vm/weights"
	[ "$(sort -n "$vm/weights" | head -1)" -ge 100 ] || fail "the CPU weights are $(xargs <"$vm/weights")"
}

if [ -d "$cache/vm" ]; then cp -a --sparse=always "$cache/vm/." "$vm"; else prepare_machine; fi
say booting
vm_boot
[ "$(vm_ssh "docker info -f '{{.CgroupVersion}} {{.CgroupDriver}}'")" = "2 systemd" ] || fail "Docker lacks cgroup v2"
vm_ssh 'cat >mainstay.deb' <"$package"
tar -c packaging/test-deb.sh examples/shop | vm_ssh 'tar -x --no-same-owner && sync'
step deploy
order_until_power_cut
vm_boot
check_recovery
check_cpu_weights
step upgrade
step remove
say passed
