#!/usr/bin/env bash
# Starts or stops the demo: Mainstay on the local Docker Engine, syncing a Git copy of examples/demo in .demo/repo.
set -euo pipefail
cd -P "$(dirname "$0")/.."
demo=$PWD/.demo
mainstay=$PWD/bin/mainstay
git_host=127.0.0.1:7480 # as in examples/demo/mainstay.yaml
site=shop.localhost
preview=shop-pr-1.preview.localhost
export MAINSTAY_DATA_DIR=$demo/data
unset MAINSTAY_KUBECONFIG # it would take precedence

bold= plain=
if [ -t 1 ] && [ -z "${NO_COLOR:-}" ]; then bold=$'\033[1m' plain=$'\033[0m'; fi
say() { printf '\n%s%s%s\n' "$bold" "$*" "$plain"; }

repo() { git -C "$demo/repo" "$@"; }
fail() { echo "error: $*" >&2; exit 1; }
get() { curl -fs -m 5 --noproxy '*' "$@"; }
visit() { get -H "Host: $1" http://127.0.0.1/; } # an older curl does not resolve names below localhost

# Repeats a command until it succeeds, for about three minutes.
await() {
	local deadline=$((SECONDS + 180))
	until "$@" >/dev/null; do
		[ $SECONDS -lt $deadline ] || return 1
		sleep 0.2
	done
}

runs() { # PID PROGRAM
	local exe
	exe=$(readlink "/proc/$1/exe") || return 1
	[ "${exe% (deleted)}" = "$2" ] # "(deleted)" means that the binary was rebuilt after it started
}

# The lock file contains the ID of the process that uses the data directory.
server_pid() { cat "$demo/data/lock" 2>/dev/null; }
running() { runs "$(server_pid)" "$mainstay"; }
git_host_pid() { cat "$demo/githost.pid" 2>/dev/null; }
git_host_running() { runs "$(git_host_pid)" "$demo/githost"; }

require_free_port() { # PORT
	[ -z "$(ss -Hltn "sport = :$1")" ] || fail "the demo needs port $1: stop the program that \`ss -ltnp\` shows there"
}

# The image contains only one static binary, so it needs no registry.
create_base_image() {
	say "Creating the base image hello:1.0 from examples/hello"
	CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -X main.version=1.0" -o "$demo/hello" ./examples/hello
	tar -C "$demo" -c hello | docker import --change 'ENTRYPOINT ["/hello"]' - hello:1.0 >/dev/null
	rm "$demo/hello"
}

start_git_host() {
	git_host_running && return
	require_free_port "${git_host#*:}"
	say "Starting a stand-in for a Git host at $git_host"
	CGO_ENABLED=0 go build -trimpath -o "$demo/githost" ./hack/githost
	echo unchecked >"$demo/token"
	setsid "$demo/githost" "$git_host" "$demo/repo" >"$demo/githost.log" 2>&1 </dev/null &
	echo $! >"$demo/githost.pid"
	await get "http://$git_host/demo/shop/pulls/1" || fail "the Git host does not respond; see .demo/githost.log"
}

create_repository() {
	say "Creating a Git copy of examples/demo in .demo/repo"
	cp -r examples/demo "$demo/repo"
	repo init -q -b main
	repo config user.name "${USER:-you}"
	repo config user.email "${USER:-you}@localhost"
	repo add -A
	repo commit -q -m "Open the shop"
	repo switch -q -c pr-1
	sed -i 's/Hello from/Welcome to/' "$demo/repo/site/index.html"
	repo commit -q -a -m "Welcome our visitors"
	repo switch -q main
}

up() {
	if running; then
		say "Mainstay is already running (PID $(server_pid))"
		return
	fi
	say "Starting: mainstay up --repo .demo/repo --allow-previews …   (log: .demo/mainstay.log)"
	setsid "$mainstay" up --repo "$demo/repo" --branch main --data-dir "$demo/data" --poll 2s \
		--allow-previews --forge-url "http://$git_host" --forge-token "$demo/token" \
		>"$demo/mainstay.log" 2>&1 </dev/null &
	local started=$!
	for _ in $(seq 1200); do
		kill -0 "$started" 2>/dev/null || { cat "$demo/mainstay.log" >&2; exit 1; }
		running && "$mainstay" version 2>/dev/null | grep -q Server && return
		sleep 0.1
	done
	tail -5 "$demo/mainstay.log"
	fail "Mainstay did not respond within two minutes; see .demo/mainstay.log"
}

show_page() { # HOST
	await visit "$1" || { "$mainstay" status || true; fail "http://$1 does not respond; see .demo/mainstay.log"; }
	echo "http://$1 responds with: $(visit "$1")"
}

is_pull_request_open() { [ -n "$(repo branch --list --no-merged main pr-1)" ]; }

start() {
	hack/prerequisites.sh demo
	if [ ! -d "$demo/repo/.git" ]; then
		require_free_port 80
		mkdir -p "$demo"
		create_base_image
		create_repository
	fi
	[ -f "$demo/repo/compose.yaml" ] || fail ".demo holds another demo: remove it with make demo-stop"
	start_git_host
	up
	say "Mainstay builds the shop from its source, and starts it"
	"$mainstay" wait --commit "$(repo rev-parse main)" --timeout 3m
	show_page $site
	if is_pull_request_open; then
		say "Pull request 1 changes the greeting, and gets a preview"
		show_page $preview
	fi
	print_next_steps
}

print_next_steps() {
	say "Now deploy a change"
	echo "  export MAINSTAY_DATA_DIR=$demo/data PATH=$PWD/bin:\$PATH"
	echo "  cd .demo/repo"
	if is_pull_request_open; then
		echo "  git merge pr-1"
	else
		echo "  date >>site/index.html && git commit -am 'Show the date'"
	fi
	cat <<-NEXT
		  mainstay wait
		  curl http://$site

		docs/getting-started/demo.md continues from here. To remove the demo: make demo-stop
	NEXT
}

stop() {
	if [ ! -d "$demo" ]; then
		say "The demo is not running"
		return
	fi
	if running; then
		say "Stopping Mainstay"
		kill "$(server_pid)"
		for _ in $(seq 1200); do
			running || break
			sleep 0.1
		done
	fi
	if git_host_running; then kill "$(git_host_pid)"; fi
	say "Removing its containers, networks and images"
	local delete=()
	[ -z "${DELETE_VOLUMES:-}" ] || delete=(--delete-volumes)
	local cluster
	cluster=$(cat "$demo/data/cluster" 2>/dev/null) || true
	"$mainstay" cleanup "${delete[@]}" --repo "$demo/repo" --data-dir "$demo/data"
	docker image prune --all --force --filter "label=mainstay.dev/cluster=$cluster" >/dev/null
	docker image rm hello:1.0 >/dev/null 2>&1 || true
	if [ -n "$(find "$demo/data/node/volumes" -mindepth 2 -maxdepth 2 2>/dev/null)" ]; then
		say "The volumes above were kept, with their data. To delete them: make demo-stop DELETE_VOLUMES=1"
		return
	fi
	rm -rf "$demo"
	say "The demo has been removed"
}

case ${1:-} in
start | stop) "$1" ;;
*) echo "usage: hack/demo.sh start|stop" >&2; exit 2 ;;
esac
