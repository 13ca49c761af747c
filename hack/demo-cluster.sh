#!/usr/bin/env bash
# Starts or stops the cluster demo: three servers and three nodes on this machine. Each has its own network namespace,
# and each node its own Docker Engine. The demo moves a volume, kills one node under load, and then the leader. It does
# not touch the machine's own engine or firewall. Usage: hack/demo-cluster.sh start|stop
set -euo pipefail
cd "$(dirname "$0")/.."
demo=$PWD/.demo-cluster
mainstay=$PWD/bin/mainstay
run=/run/mainstay-demo          # short, because the path of a unix socket has at most 107 characters
net=10.98.0                     # .1 is this machine, .11 to .13 the nodes, .21 to .23 the servers
nodes="1 2 3"
servers="1 2 3"
all_servers=$net.21:7443,$net.22:7443,$net.23:7443
export MAINSTAY_DATA_DIR=$demo/s1
unset MAINSTAY_KUBECONFIG # it would take precedence

bold= plain=
if [ -t 1 ] && [ -z "${NO_COLOR:-}" ]; then bold=$'\033[1m' plain=$'\033[0m'; fi
say() { printf '\n%s%s%s\n' "$bold" "$*" "$plain"; }
on() { nsenter --net="/run/netns/msdemo-$1" "${@:2}"; }
engine() { docker -H "unix://$run/n$1.sock" "${@:2}"; }

# Creates a switch in a separate network namespace, so that this machine's firewall does not see the traffic.
create_switch() {
	ip netns add msdemo-switch
	ip -n msdemo-switch link add br0 type bridge
	ip -n msdemo-switch link set br0 up
	ip link add msdemo type veth peer name up0 netns msdemo-switch
	ip -n msdemo-switch link set up0 master br0 up
	ip addr add $net.1/24 dev msdemo
	ip link set msdemo up
}

create_host() { # NAME LAST-OCTET
	ip netns add "msdemo-$1"
	ip link add "p-$1" netns msdemo-switch type veth peer name eth0 netns "msdemo-$1"
	ip -n msdemo-switch link set "p-$1" master br0 up
	ip -n "msdemo-$1" addr add "$net.$2/24" dev eth0
	ip -n "msdemo-$1" link set eth0 up
	ip -n "msdemo-$1" link set lo up
	ip -n "msdemo-$1" route add default via $net.1
}

start_engine() { # NUMBER
	local dir=$demo/n$1
	mkdir -p "$dir"
	echo '{}' >"$dir/daemon.json" # so that this machine's own configuration is ignored
	on "n$1" setsid dockerd --config-file "$dir/daemon.json" --data-root "$dir/engine" --exec-root "$run/n$1" -H "unix://$run/n$1.sock" \
		--pidfile "$run/n$1.pid" --bip "172.29.$1.1/24" --live-restore --containerd-namespace "msdemo-n$1" \
		--containerd-plugins-namespace "msdemo-n$1-plugins" >"$dir/engine.log" 2>&1 </dev/null &
}

await_engine() { # NUMBER
	for _ in $(seq 300); do
		engine "$1" version >/dev/null 2>&1 && return
		sleep 0.1
	done
	echo "error: the engine of node n$1 does not respond; see .demo-cluster/n$1/engine.log" >&2
	exit 1
}

# The images are made from programs of this machine, so the nodes need no registry.
create_images() {
	local busybox libraries
	busybox=$(command -v busybox)
	mapfile -t libraries < <(ldd "$busybox" 2>/dev/null | grep -o '/[^ ]*')
	mkdir -p "$demo"/image/{bin,tmp}
	cp "$busybox" "$demo/image/bin"
	for name in sh httpd; do ln -s busybox "$demo/image/bin/$name"; done
	[ ${#libraries[@]} = 0 ] || cp -L --parents "${libraries[@]}" "$demo/image"
	CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -X main.version=1.0" -o "$demo/hello" ./examples/hello
	for i in $nodes; do
		tar -C "$demo/image" -c . | engine "$i" import - busybox:1.37 >/dev/null
		tar -C "$demo" -c hello | engine "$i" import --change 'ENTRYPOINT ["/hello"]' - hello:1.0 >/dev/null
	done
	rm -r "$demo/hello" "$demo/image"
}

# Copies the shop from examples/repo, and shortens the eviction timeout to seconds.
create_repository() {
	cp -r examples/repo "$demo/repo"
	printf 'spec:\n  evictAfter: 10s\n' >>"$demo/repo/mainstay.yaml"
	git -C "$demo/repo" init -q -b main
	git -C "$demo/repo" config user.name "${USER:-you}"
	git -C "$demo/repo" config user.email "${USER:-you}@localhost"
	git -C "$demo/repo" add mainstay.yaml namespaces.yaml
	git -C "$demo/repo" commit -q -m "Create the cluster"
}

# The first server bootstraps the cluster; the others join it.
start_server() { # NUMBER
	local flags=(--repo "$demo/repo") token
	if [ "$1" != 1 ]; then
		token=$("$mainstay" token create --role server --once --ttl 10m)
		flags=(--join "$net.21:7443" --token "$token")
	fi
	on "s$1" setsid "$mainstay" server "${flags[@]}" --name "s$1" --data-dir "$demo/s$1" --listen "$net.2$1:7443" --advertise "$net.2$1:7443" \
		>"$demo/s$1.log" 2>&1 </dev/null &
	for _ in $(seq 600); do
		[ "$("$mainstay" server list --data-dir "$demo/s$1" 2>/dev/null | awk -v name="s$1" '$1 == name { print $3 }')" = Voter ] && return
		sleep 0.1
	done
	tail -5 "$demo/s$1.log" >&2
	echo "error: server s$1 did not become a voter; see .demo-cluster/s$1.log" >&2
	exit 1
}

start_agent() { # NUMBER
	local token
	token=$("$mainstay" token create --role agent --once --ttl 10m)
	on "n$1" setsid "$mainstay" agent --server "$all_servers" --token "$token" --data-dir "$demo/n$1/agent" --docker-host "unix://$run/n$1.sock" \
		--node-name "n$1" >"$demo/n$1/agent.log" 2>&1 </dev/null &
}

# Lists the processes of a host: those with the host's name or paths on the command line, and all their descendants, such as
# containers.
processes() { # NAME
	local found more
	found=$(pgrep -f -- "msdemo-$1( |$)|$run/$1[./]|$demo/$1(/| |$)" | tr '\n' ' ')
	more=$found
	while [ -n "$more" ]; do
		more=$(pgrep -P "$(tr -s ' ' , <<<"$more" | sed 's/,$//')" | tr '\n' ' ') || true
		found+=$more
	done
	echo "$found"
}

await_nodes() {
	local ready
	for _ in $(seq 300); do
		ready=$("$mainstay" get nodes 2>/dev/null | grep -c ' Ready ') || true
		[ "$ready" = "$(wc -w <<<"$nodes")" ] && return
		sleep 0.1
	done
	"$mainstay" get nodes >&2 || true
	echo "error: not all nodes are Ready; see .demo-cluster/n*/agent.log" >&2
	exit 1
}

# Kills all processes of a host, as in a power failure.
kill_host() { # NAME
	local pids
	ip -n "msdemo-$1" link set eth0 down 2>/dev/null || true
	for _ in $(seq 20); do
		pids=$(processes "$1")
		[ -n "${pids// /}" ] || return 0
		# shellcheck disable=SC2086 # many pids
		kill -9 $pids 2>/dev/null || true
		sleep 0.1
	done
}

request() { curl -s -o /dev/null -m 2 "http://$net.12:30080/"; }

# Requests the page ten times a second through a node that stays up, and counts successes and failures.
probe() {
	local ok=0 failed=0
	trap 'echo "$ok $failed" >"$demo/probe"; exit' TERM
	while :; do
		if request; then ok=$((ok + 1)); else failed=$((failed + 1)); fi
		sleep 0.1
	done
}

start() {
	[ ! -e "$demo" ] || { echo "error: the cluster demo already exists: remove it with make demo-cluster-stop" >&2; exit 1; }
	hack/prerequisites.sh demo-cluster
	mkdir -p "$demo" "$run"
	say "Creating three servers and three nodes: network namespaces on one switch, a Docker Engine on each node"
	create_switch
	for i in $servers; do create_host "s$i" $((20 + i)); done
	for i in $nodes; do
		create_host "n$i" $((10 + i))
		start_engine "$i"
	done
	for i in $nodes; do await_engine "$i"; done
	create_images
	create_repository
	say "mainstay server --repo .demo-cluster/repo --listen $net.21:7443"
	start_server 1
	say "mainstay token create --role server --once; mainstay server --join $net.21:7443 --token …   (twice)"
	start_server 2
	start_server 3
	"$mainstay" server list
	say "mainstay token create --role agent --once; mainstay agent --server $all_servers --token …   (three times)"
	for i in $nodes; do start_agent "$i"; done
	await_nodes
	say "Committing the shop: web and orders"
	commit "The shop"
	"$mainstay" get nodes
	"$mainstay" get pods -A -o wide
	say "The Service's node port works on every node: curl http://$net.12:30080/"
	for _ in 1 2 3; do curl -s -m 2 "http://$net.12:30080/"; done
	move_volume
	kill_node
	kill_leader
	print_next_steps
}

# The exit code of status does not tell, because a dead node degrades the cluster.
has_converged() { [[ $("$mainstay" status -o json) == *'"converged": true'* ]]; }

commit() { # MESSAGE
	git -C "$demo/repo" add -A
	git -C "$demo/repo" commit -q -m "$1"
	"$mainstay" wait --commit "$(git -C "$demo/repo" rev-parse HEAD)" --timeout 3m
}

visit() { curl -sSf -m 2 --retry 10 --retry-delay 1 --retry-all-errors "http://$net.12:30081/visit"; }

# Drains the node of a Pod that has a volume. The volume follows the Pod.
move_volume() {
	local node
	say "Committing a counter that keeps its number on a volume"
	cp hack/demo-counter.yaml "$demo/repo/apps/counter.yaml"
	commit "Count visits"
	for _ in 1 2 3; do visit; done
	node=$("$mainstay" get pod counter-0 -n shop -o wide | awk 'NR == 2 { print $7 }')
	say "Draining its node, $node, with a commit"
	echo "{apiVersion: v1, kind: Node, metadata: {name: $node}, spec: {taints: [{key: repair, effect: NoExecute}]}}" \
		>"$demo/repo/drained.yaml"
	"$mainstay" plan "$demo/repo" || [ $? = 1 ] # something changes
	commit "Drain $node"
	"$mainstay" get pv
	visit
	rm "$demo/repo/drained.yaml"
	commit "Use $node again"
}

kill_node() {
	say "Killing node n3, while sending ten requests a second through n2"
	probe &
	local prober=$! started=$SECONDS
	sleep 2
	kill_host n3
	while [ -n "$("$mainstay" get pods -A --field-selector spec.nodeName=n3 -o name 2>/dev/null)" ] || ! has_converged; do
		[ $((SECONDS - started)) -lt 120 ] || { "$mainstay" status || true; echo "error: the Pods of n3 were not replaced within two minutes" >&2; exit 1; }
		printf '%4ss  %s\n' $((SECONDS - started)) "$("$mainstay" get nodes 2>/dev/null | awk 'NR > 1 { printf "%s %s   ", $1, $2 }')"
		sleep 4
	done
	kill "$prober"
	wait "$prober" 2>/dev/null || true
	read -r ok failed <"$demo/probe"
	"$mainstay" get nodes
	"$mainstay" get pods -A -o wide
	say "$((ok + failed)) requests during the node failure: $ok succeeded, $failed failed"
}

# Kills the leader, and commits a change that the other servers must apply.
kill_leader() {
	local leader survivor
	leader=$("$mainstay" server list | awk '$4 == "yes" { print $1 }')
	say "Killing the leader, $leader, and immediately committing a change"
	kill_host "$leader"
	sed -i 's/^  replicas: 3/  replicas: 4/' "$demo/repo/apps/web.yaml"
	commit "Scale web to 4 replicas"
	survivor=s1
	[ "$leader" != s1 ] || survivor=s2
	export MAINSTAY_DATA_DIR=$demo/$survivor
	"$mainstay" server list
	"$mainstay" status || [ $? = 1 ] # a node and a server are down
}

print_next_steps() {
	cat <<-NEXT

		Inspect the cluster, and change something:

		  export MAINSTAY_DATA_DIR=$MAINSTAY_DATA_DIR KUBECONFIG=$MAINSTAY_DATA_DIR/kubeconfig PATH=$PWD/bin:\$PATH
		  mainstay status
		  mainstay events
		  sed -i s/Hello/Welcome/ .demo-cluster/repo/apps/web.yaml
		  mainstay plan .demo-cluster/repo
		  git -C .demo-cluster/repo commit -am 'Welcome our customers'
		  mainstay wait --commit \$(git -C .demo-cluster/repo rev-parse HEAD)

		To remove the demo: make demo-cluster-stop
	NEXT
}

stop() {
	if [ ! -e "$demo" ] && [ ! -e "$run" ]; then
		say "The cluster demo is not running"
		return
	fi
	say "Removing the hosts of the cluster demo"
	for h in s1 s2 s3 n1 n2 n3; do kill_host "$h"; done
	for m in $(awk -v d="$demo/" -v r="$run/" 'index($2, d) == 1 || index($2, r) == 1 { print $2 }' /proc/mounts | sort -r); do umount -l "$m" || true; done
	for h in s1 s2 s3 n1 n2 n3 switch; do ip netns del "msdemo-$h" 2>/dev/null || true; done
	ip link del msdemo 2>/dev/null || true
	for id in "$demo"/n?/engine/containers/*; do
		[ ! -d "$id" ] || rmdir /sys/fs/cgroup/*/docker/"${id##*/}" /sys/fs/cgroup/docker/"${id##*/}" 2>/dev/null || true
	done
	rm -rf "$demo" "$run"
	say "The cluster demo has been removed"
}

case ${1:-} in
start | stop) "$1" ;;
*) echo "usage: hack/demo-cluster.sh start|stop" >&2; exit 2 ;;
esac
