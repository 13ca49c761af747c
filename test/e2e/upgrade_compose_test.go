//go:build integration

package e2e

import "testing"

// P13, P17: a project runs through the upgrade. Its services get writable folders when a commit changes them, also on
// an agent that has not been upgraded yet.
func TestP17ComposeProjectOfLevel6IsUntouchedAndKeepsItsData(t *testing.T) {
	t.Parallel()
	f := prepareRelease(t, "f03c61f7")
	f.startServer(t)
	m := f.addNode(t)
	m.host.BusyboxImage(t, "busybox:1")
	const project = `x-service: &service {image: "busybox:1", init: true, command: sleep 1d}
services:
  db: {<<: *service, volumes: ["db:/db", "./data:/data"]}
  home: {<<: *service, volumes: ["./config:/config"], depends_on: [db]}
  wiki: {<<: *service, volumes: ["./pages:/pages"]}
volumes:
  db: {name: shopdb}
`
	f.converge(t, f.commit(t, "shop", map[string]string{
		"shop/compose.yaml":    project,
		"shop/config/settings": "metric",
		"shop/pages/index":     "old",
	}))
	in := func(service, script, want string) {
		t.Helper()
		if got := f.mainstay(t, "exec", service, "--", "sh", "-ec", script); got != want {
			t.Errorf("%s in service %s prints %q, want %q", script, service, got, want)
		}
	}
	upgrade := func(step func(*testing.T)) {
		t.Helper()
		before := f.containersOn(t, m)
		step(t)
		f.converge(t, f.commit(t, "nothing", nil))
		checkUntouched(t, before, f.containersOn(t, m))
		in("db", "cat /db/rows /data/rows", "1\n2\n")
	}
	in("db", "echo 1 >/db/rows; echo 2 >/data/rows", "")

	upgrade(f.upgradeServer)
	f.converge(t, f.commit(t, "change a file", map[string]string{"shop/config/settings": "imperial"}))
	in("home", "echo 3 >/config/home.db; cat /config/settings", "imperial")

	upgrade(f.upgradeAgents)
	f.converge(t, f.commit(t, "accept\n\nAccept-Upgrade: all", map[string]string{"shop/config/settings": "nautical"}))
	in("home", "cd /config; echo ' miles' >>settings; cat settings home.db", "nautical miles\n3\n")
	in("wiki", "touch /pages/new; cat /pages/index", "old")
	in("db", "cat /db/rows /data/rows", "1\n2\n")

	f.git(t, "mv", "shop", "store")
	f.converge(t, f.commit(t, "rename\n\nDelete-Objects: 99", nil))
	in("store/db", "cat /db/rows", "1\n")
}
