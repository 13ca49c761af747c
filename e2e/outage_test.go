package e2e

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const (
	// notReadyAfter is longer than a server waits until it calls a silent node NotReady.
	notReadyAfter = 22 * time.Second
	// probesFail is how long a Pod's readiness probes take to fail on a loaded machine.
	probesFail = 30 * time.Second
	// unevenly is longer than the time between the first and the last node becoming NotReady after the same fault.
	unevenly = 10 * time.Second
)

// TestFaultsOfManyNodes injects the faults that TestManyNodes leaves out, into a fleet of four nodes. The engine of the
// fourth runs without live-restore, so that its containers die with it.
func TestFaultsOfManyNodes(t *testing.T) {
	t.Parallel() // This test mostly waits.
	f := newServer(t, shop)
	n1 := f.addNode(t)
	n2 := f.addNode(t)
	n3 := f.addNode(t)
	n4 := f.addNode(t, "--live-restore=false", "--insecure-registry="+f.network.Gateway().String()+"/32")
	f.deploy(t, shop)
	probers := f.probes(t, n1, n2)

	t.Run("every way to a Pod", func(t *testing.T) { f.waysToPods(t) })
	t.Run("NetworkPolicy holds across hosts", func(t *testing.T) { f.policyChanges(t) })
	t.Run("an agent is killed at each step", func(t *testing.T) { f.killedAtEachStep(t, n4, probers) })
	t.Run("a node is distant, and containers are changed by hand", func(t *testing.T) { f.distant(t, n3, n2, probers) })
	t.Run("nodes are disconnected from each other", func(t *testing.T) {
		f.disconnected(t, n2, n3, probers[0].only(n1.url()))
	})
	t.Run("no server for a while", func(t *testing.T) { f.withoutServer(t, n2) })
	t.Run("an engine without live-restore is killed", func(t *testing.T) { f.engineDies(t, n4, probers) })
	t.Run("a machine reboots without a server", func(t *testing.T) { f.rebootedWithoutServer(t, n4) })
	t.Run("a node is cut off from the server until its Pods are replaced", func(t *testing.T) {
		f.cutOffUntilReplaced(t, n3, probers)
	})
	t.Run("a machine is replaced under the same name", func(t *testing.T) { f.machineReplaced(t, n4, probers) })
	t.Run("most nodes are gone at once", func(t *testing.T) { f.mostNodesGone(t, []*member{n2, n3, n4}, probers) })
}

// url returns the URL of Service web's node port on this node.
func (m *member) url() string { return "http://" + m.host.IP.String() + nodePort + "/" }

// drop makes a host drop all incoming packets that match, until stopDropping.
func (c *cluster) drop(t testing.TB, match string) {
	t.Helper()
	c.host.Run(t, "nft", "add table ip cut; add chain ip cut in { type filter hook prerouting priority -500; };"+
		"add rule ip cut in "+match+" drop")
}

func (c *cluster) stopDropping(t testing.TB) {
	t.Helper()
	c.host.Run(t, "nft", "delete table ip cut")
}

// hardwareAddress returns the MAC address of a host in its network.
func (m *member) hardwareAddress(t testing.TB) string {
	t.Helper()
	_, rest, _ := strings.Cut(m.host.Run(t, "ip", "-o", "link", "show", "eth0"), "link/ether ")
	address, _, _ := strings.Cut(rest, " ")
	return address
}

// staysReady watches all nodes for d, and fails the test if one is not Ready.
func (f *fleet) staysReady(t *testing.T, d time.Duration) {
	t.Helper()
	for begun := time.Now(); time.Since(begun) < d; time.Sleep(time.Second) {
		for _, m := range f.nodes {
			if status, err := f.statusOf(m.name); err == nil && status != "Ready" {
				t.Fatalf("%s is %s", m.name, status)
			}
		}
	}
}

// answeringPods sends requests to Service web through a node, and returns the names of the Pods that answered.
func (m *member) answeringPods(t testing.TB) map[string]bool {
	t.Helper()
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	found := map[string]bool{}
	for range 100 {
		response, err := client.Get(m.url())
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(string(text), "from ")
		name, _, _ := strings.Cut(rest, ",")
		found[name] = true
	}
	return found
}

// disconnected drops all packets between two nodes, but not those between them and the server.
func (f *fleet) disconnected(t *testing.T, a, b *member, through prober) {
	f.undisturbed(t, []prober{through}, func() {
		a.host.Run(t, "busybox", "ping", "-c1", "-W30", b.host.IP.String())
		for _, pair := range [][2]*member{{a, b}, {b, a}} {
			pair[0].drop(t, "ether saddr "+pair[1].hardwareAddress(t))
			defer pair[0].stopDropping(t)
		}
		ping := a.host.Command(t.Context(), "busybox", "ping", "-c1", "-W1", b.host.IP.String())
		if ping.Run() == nil {
			t.Errorf("%s still reaches %s", a.name, b.name)
		}
		f.staysReady(t, notReadyAfter)
		if got := f.nodes[0].answeringPods(t); len(got) != 6 {
			t.Errorf("through %s, %d of the 6 Pods of web answer: %v", f.nodes[0].name, len(got), got)
		}
	})
}

// webOn returns a Pod of web on a node, other than the given Pod, and the name of its app container.
func (m *member) webOn(t testing.TB, not string) (pod, name string) {
	t.Helper()
	for name := range m.containers(t) {
		if rest, ok := strings.CutPrefix(name, "ms_app_"); ok && strings.HasPrefix(rest, "web-") {
			if pod, _, _ = strings.Cut(rest, "_"); pod != not {
				return pod, name
			}
		}
	}
	t.Fatalf("web has too few Pods on %s: %v", m.name, m.containers(t))
	return "", ""
}

// withoutServer kills the server. Without it, the agent of a node must restart a killed container, and its Services
// must avoid a Pod that does not answer.
func (f *fleet) withoutServer(t *testing.T, m *member) {
	f.ready(t, shopPods)
	before := f.containersOn(t, f.nodes...)
	f.kill(t)
	killed, name := m.restartsKilled(t)
	delete(before, m.name+" "+name)
	f.avoidsFrozen(t, m, killed)
	f.serve(t)
	for _, m := range f.nodes {
		f.awaitNode(t, m.name, "Ready")
	}
	f.ready(t, shopPods)
	untouched(t, before, f.containersOn(t, f.nodes...))
	f.eventually(t, "the server knows of the restart", func() error {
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

// restartsKilled kills a container of web and waits until its Pod answers again. It returns the Pod's and the
// container's name.
func (m *member) restartsKilled(t *testing.T) (pod, name string) {
	pod, name = m.webOn(t, "")
	was := m.containers(t)[name]
	m.host.API(t, "POST", "/containers/"+was.ID+"/kill", nil, nil)
	m.eventually(t, "the killed container runs again", func() error {
		for name, c := range m.containers(t) {
			if strings.HasPrefix(name, "ms_app_"+pod+"_") && c.ID != was.ID {
				return nil
			}
		}
		return errors.New("it does not")
	})
	m.eventually(t, "its Pod answers", func() error { return m.podAnswers(t, pod) })
	return pod, name
}

// avoidsFrozen freezes a container of web, in a Pod other than the given one. Service web must avoid it as soon as its
// readiness probes fail.
func (f *fleet) avoidsFrozen(t *testing.T, m *member, not string) {
	frozen, name := m.webOn(t, not)
	pid := m.containers(t)[name].Pid
	through := f.probe(t, m.url())
	through.steady(t, patience)
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	begun := time.Now()
	m.eventually(t, "a request to the frozen Pod fails", func() error {
		if through.look(t)[m.url()].Failed == 0 {
			return errors.New("no request has failed")
		}
		return nil
	})
	counts := through.steady(t, probesFail)
	t.Logf("the Service avoids the frozen Pod after %s", time.Since(begun))
	time.Sleep(2 * time.Second) // let requests run
	through.faultless(t, counts)
	if err := syscall.Kill(pid, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	m.eventually(t, "the thawed Pod answers", func() error { return m.podAnswers(t, frozen) })
}

// podAnswers returns an error unless the Pod answers requests to Service web through this node.
func (m *member) podAnswers(t testing.TB, pod string) error {
	if got := m.answeringPods(t); !got[pod] {
		return fmt.Errorf("%v answer, but not %s", got, pod)
	}
	return nil
}

// podNames returns the names and UIDs of all Pods, sorted.
func (f *fleet) podNames(t testing.TB) []string {
	t.Helper()
	var names []string
	for _, p := range f.pods(t) {
		names = append(names, p.Name+" "+p.UID)
	}
	slices.Sort(names)
	return names
}

// cutOffUntilReplaced drops packets from a node to the server until the node's Pods were replaced on others. Until the
// node returns, the old Pods must keep running beside the new ones, and no request may fail.
func (f *fleet) cutOffUntilReplaced(t *testing.T, m *member, probers []prober) {
	f.ready(t, shopPods)
	others := slices.DeleteFunc(slices.Clone(f.nodes), func(of *member) bool { return of == m })
	probers = append(probers, f.probe(t, m.url()))
	before := m.containers(t)
	elsewhere := f.containersOn(t, others...)
	if len(before) == 0 {
		t.Fatalf("nothing runs on %s", m.name)
	}
	var counts []map[string]tally
	for _, p := range probers {
		counts = append(counts, p.steady(t, patience))
	}
	begun := time.Now()
	f.drop(t, "ip saddr "+m.host.IP.String())
	f.awaitNode(t, m.name, "NotReady")
	f.eventually(t, "the Pods of "+m.name+" are replaced", func() error { return f.runsElsewhere(m.name) })
	t.Logf("replaced after %s", time.Since(begun))
	if diff := cmp.Diff(before, m.containers(t)); diff != "" {
		t.Errorf("containers of the node that is cut off were touched:\n%s", diff)
	}
	names := f.podNames(t)
	f.stopDropping(t)
	f.awaitNode(t, m.name, "Ready")
	f.eventually(t, "the replaced Pods are gone from "+m.name, func() error {
		if left := m.containers(t); len(left) > 0 {
			return fmt.Errorf("%v", left)
		}
		return nil
	})
	f.ready(t, shopPods)
	if diff := cmp.Diff(names, f.podNames(t)); diff != "" {
		t.Errorf("the node's return changed Pods:\n%s", diff)
	}
	untouched(t, elsewhere, f.containersOn(t, others...))
	time.Sleep(2 * time.Second) // let requests run
	for i, p := range probers {
		p.faultless(t, counts[i])
	}
}

// mostNodesGone cuts most nodes off from the server for longer than evictAfter. No Pod may be replaced: if most nodes
// are silent, the server is more likely at fault.
func (f *fleet) mostNodesGone(t *testing.T, lost []*member, probers []prober) {
	f.converge(t, f.commit(t, "web 2.0 on all nodes", map[string]string{
		"mainstay.yaml": strings.Replace(shop["mainstay.yaml"], "5s", unevenly.String(), 1),
		"web.yaml":      strings.Replace(shop["web.yaml"], "hello:1.0", "hello:2.0", 1),
	}))
	f.ready(t, shopPods)
	for _, m := range lost {
		m.webOn(t, "")
	}
	names := f.podNames(t)
	before := f.containersOn(t, f.nodes...)
	for _, m := range lost {
		f.drop(t, "ip saddr "+m.host.IP.String())
	}
	stopDropping := sync.OnceFunc(func() { f.stopDropping(t) })
	defer stopDropping()
	for _, m := range lost {
		f.awaitNode(t, m.name, "NotReady")
	}
	time.Sleep(unevenly + programmed) // evictAfter has passed for every node
	if diff := cmp.Diff(names, f.podNames(t)); diff != "" {
		t.Errorf("Pods were replaced:\n%s", diff)
	}
	stopDropping()
	for _, m := range lost {
		f.awaitNode(t, m.name, "Ready")
	}
	f.ready(t, shopPods)
	if diff := cmp.Diff(names, f.podNames(t)); diff != "" {
		t.Errorf("the nodes' return replaced Pods:\n%s", diff)
	}
	untouched(t, before, f.containersOn(t, f.nodes...))
	for _, p := range probers {
		p.steady(t, patience)
	}
}
