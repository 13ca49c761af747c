package e2e

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// fullLook is the interval at which agents look at all containers, even without events.
const fullLook = 10 * time.Second

// settledAfter is the age after which Mainstay's container can no longer be confused with a copy.
const settledAfter = 12 * time.Second

// packetLoss drops a third of the packets from nodes to the server. Everything must still work, only slower.
func (f *fleet) packetLoss(t *testing.T, probers []prober) {
	const note = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: note}\n"
	f.undisturbed(t, probers, func() {
		f.drop(t, "ip saddr "+f.network.Gateway().String()+"/24 numgen random mod 3 == 0")
		defer f.stopDropping(t)
		f.staysReady(t, notReadyAfter)
		f.converge(t, f.commit(t, "while packets are lost", map[string]string{"note.yaml": note}))
	})
	f.converge(t, f.commit(t, "no note", map[string]string{"note.yaml": ""}))
}

// rulesDeleted deletes all firewall tables that Mainstay made on a node. The agent must restore them, without touching
// a container.
func (f *fleet) rulesDeleted(t *testing.T, m *member, probers []prober) {
	before := f.containersOn(t, f.nodes...)
	tables := 0
	for line := range strings.Lines(m.host.Run(t, "nft", "list", "tables")) {
		if name, _ := strings.CutPrefix(strings.TrimSpace(line), "table ip "); strings.HasPrefix(name, "ms-") {
			m.host.Run(t, "nft", "delete", "table", "ip", name)
			tables++
		}
	}
	if tables == 0 {
		t.Fatal("there was no table to delete")
	}
	f.eventually(t, "requests reach Pods again", func() error {
		counts := probers[0].look(t)
		time.Sleep(time.Second)
		after := probers[0].look(t)
		for url, was := range counts {
			if after[url].Failed > was.Failed || after[url].OK == was.OK {
				return fmt.Errorf("%s: %s", url, after[url].Error)
			}
		}
		return nil
	})
	for _, p := range probers {
		p.steady(t, patience)
	}
	untouched(t, before, f.containersOn(t, f.nodes...))
}

// rebootedWithoutServer simulates a reboot of a machine while no server runs. Its Pods must run again, and Services
// must reach them.
func (f *fleet) rebootedWithoutServer(t *testing.T, m *member) {
	f.ready(t, shopPods)
	others := slices.DeleteFunc(slices.Clone(f.nodes), func(of *member) bool { return of == m })
	names := f.podNames(t)
	before := m.containers(t)
	elsewhere := f.containersOn(t, others...)
	if len(before) == 0 {
		t.Fatalf("nothing runs on %s", m.name)
	}
	pod, _ := m.webOn(t, "")
	m.eventually(t, "the agent has saved the newest routes", func() error { return m.hasSavedRouteTo(pod) })
	f.kill(t)
	m.kill(t)
	m.host.StopEngine(t)
	m.resetNetwork(t)
	m.host.StartEngine(t, m.engine...)
	f.startAgent(t, m)
	m.eventually(t, "all containers were restarted", func() error { return m.restarted(t, before) })
	m.eventually(t, "a Pod of the machine answers", func() error { return m.podAnswers(t, pod) })
	f.serve(t)
	for _, m := range f.nodes {
		f.awaitNode(t, m.name, "Ready")
	}
	f.ready(t, shopPods)
	if diff := cmp.Diff(names, f.podNames(t)); diff != "" {
		t.Errorf("Pods were replaced:\n%s", diff)
	}
	untouched(t, elsewhere, f.containersOn(t, others...))
}

// hasSavedRouteTo returns an error unless the file from which a restarted agent learns the network contains a Pod.
func (m *member) hasSavedRouteTo(pod string) error {
	routes, err := os.ReadFile(filepath.Join(m.data, "node", "routes.json"))
	if err == nil && !strings.Contains(string(routes), `"`+pod+`"`) {
		err = fmt.Errorf("there is no route to %s", pod)
	}
	return err
}

// resetNetwork removes all firewall rules and links that a machine does not have after booting.
func (m *member) resetNetwork(t *testing.T) {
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

// lookalikes starts foreign containers that resemble Mainstay's, one by its labels and one by its name, and prunes the
// engine. No container may be touched, neither ours nor the foreign ones.
func (f *fleet) lookalikes(t *testing.T, m *member, probers []prober) {
	var copies []string
	f.undisturbed(t, probers, func() {
		time.Sleep(settledAfter)
		_, name := m.webOn(t, "")
		was := m.containers(t)[name]
		var inspect struct {
			Config struct{ Labels map[string]string }
		}
		m.host.API(t, "GET", "/containers/"+was.ID+"/json", nil, &inspect)
		copies = []string{
			m.startForeign(t, "copied-labels", inspect.Config.Labels),
			m.startForeign(t, strings.Replace(name, "ms_app_", "ms_app_my-", 1), nil),
		}
		m.host.API(t, "POST", "/images/prune", nil, nil)
		m.host.API(t, "POST", "/containers/prune", nil, nil)
		m.host.API(t, "POST", "/networks/prune", nil, nil)
		m.host.API(t, "POST", "/volumes/prune", nil, nil)
		time.Sleep(2 * fullLook) // lets the agent look at all containers at least once
		for _, id := range copies {
			if !m.running(t, id) {
				t.Errorf("a foreign container was stopped: %s", id)
			}
			m.host.API(t, "DELETE", "/containers/"+id+"?force=1", nil, nil)
		}
	})
}

// startForeign starts a container that does not belong to Mainstay.
func (m *member) startForeign(t *testing.T, name string, labels map[string]string) (id string) {
	t.Helper()
	var made struct {
		ID string `json:"Id"`
	}
	m.host.API(t, "POST", "/containers/create?name="+name, map[string]any{
		"Image":      "hello:1.0",
		"Labels":     maps.Clone(labels),
		"HostConfig": map[string]any{"NetworkMode": "none"},
	}, &made)
	m.host.API(t, "POST", "/containers/"+made.ID+"/start", nil, nil)
	return made.ID
}
