//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Without a server, an agent must restart a killed container, and its Services must avoid a Pod that does not respond.
func TestNodeHealsPodsWithoutServer(t *testing.T) {
	t.Parallel()
	f := newShopWithFastReadiness(t, evictSoon())
	m := f.nodes[1]
	before := f.containersOn(t, f.nodes...)
	f.kill(t)
	killed, name := m.killAndAwaitRestart(t)
	delete(before, m.name+" "+name)
	f.checkAvoidsFrozenPod(t, m, killed)
	f.startServer(t)
	f.awaitHeartbeats(t, f.nodes...)
	f.awaitReadyPods(t, f.shopPods())
	checkUntouched(t, before, f.containersOn(t, f.nodes...))
	eventually(t, "the server counts the restart", func() error {
		for _, p := range f.pods(t) {
			want := 0
			if p.Name == killed {
				want = 1
			}
			if p.Restarts != want {
				return fmt.Errorf("%s has %d restarts, want %d", p.Name, p.Restarts, want)
			}
		}
		return nil
	})
}

// killAndAwaitRestart kills a container of web and waits until its Pod responds again. It returns the Pod's and the
// container's name.
func (m *fleetNode) killAndAwaitRestart(t *testing.T) (pod, name string) {
	pod, name = m.webPod(t, "")
	was := m.containers(t)[name]
	m.host.API(t, "POST", "/containers/"+was.ID+"/kill", nil, nil)
	eventually(t, "the killed container runs again", func() error {
		for name, c := range m.containers(t) {
			if strings.HasPrefix(name, "ms_app_"+pod+"_") && c.ID != was.ID {
				return nil
			}
		}
		return errors.New("the Pod has no new container")
	})
	m.awaitEndpoint(t, pod)
	return pod, name
}

// checkAvoidsFrozenPod freezes a container of web, in a Pod other than the given one. Service web must avoid it once
// its readiness probes fail.
func (f *fleet) checkAvoidsFrozenPod(t *testing.T, m *fleetNode, not string) {
	frozen, name := m.webPod(t, not)
	pid := m.containers(t)[name].Pid
	through := f.startProber(t, m.url())
	before := through.awaitSteady(t)
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	through.await(t, "reaches the frozen Pod", func(url string, r probeResults) bool {
		return r.Failed > before[url].Failed
	})
	checkRequests := expectNoFailures(t, through)
	checkRequests()
	if err := syscall.Kill(pid, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	m.awaitEndpoint(t, frozen)
}

// A node reboots while no server runs. Its Pods must run again, and Services must reach them.
func TestNodeRebootsWithoutServer(t *testing.T) {
	t.Parallel()
	f := newShop(t, 2, defaultSettings(), "--live-restore=false")
	m := f.nodes[1]
	others := f.except(m)
	names := f.podNames(t)
	before := m.containers(t)
	elsewhere := f.containersOn(t, others...)
	pod, _ := m.webPod(t, "")
	eventually(t, "the agent has saved the newest routes", func() error { return m.hasSavedRouteTo(pod) })
	f.kill(t)
	m.kill(t)
	m.host.StopEngine(t)
	m.resetNetwork(t)
	m.host.StartEngine(t, m.engine...)
	f.startAgent(t, m)
	eventually(t, "all containers were restarted", func() error { return m.restarted(t, before) })
	m.awaitEndpoint(t, pod)
	f.startServer(t)
	f.awaitHeartbeats(t, f.nodes...)
	f.awaitReadyPods(t, f.shopPods())
	if diff := cmp.Diff(names, f.podNames(t)); diff != "" {
		t.Errorf("Pods were replaced:\n%s", diff)
	}
	checkUntouched(t, elsewhere, f.containersOn(t, others...))
}

// hasSavedRouteTo returns an error unless the file from which a restarted agent learns the network contains a Pod or
// Service of the given name.
func (m *fleetNode) hasSavedRouteTo(name string) error {
	routes, err := os.ReadFile(filepath.Join(m.data, "node", "routes.json"))
	if err == nil && !strings.Contains(string(routes), `"`+name+`"`) {
		err = fmt.Errorf("there is no route to %s", name)
	}
	return err
}

// resetNetwork removes all firewall rules and links that a machine does not have after booting.
func (m *fleetNode) resetNetwork(t *testing.T) {
	t.Helper()
	m.host.Run(t, "nft", "flush", "ruleset")
	for line := range strings.Lines(m.host.Run(t, "ip", "-o", "link", "show")) {
		_, rest, _ := strings.Cut(line, ": ")
		name, _, _ := strings.Cut(rest, ":")
		name, _, _ = strings.Cut(name, "@")
		if name != "lo" && name != "eth0" {
			_ = m.host.Command(t.Context(), "ip", "link", "del", name).Run() // may be gone with its veth peer
		}
	}
}
