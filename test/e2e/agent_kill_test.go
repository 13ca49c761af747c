//go:build integration

package e2e

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-containerregistry/pkg/registry"
)

// lifecycles lists Pod lifecycles in which the agent is killed twice: at one step of the Pod's start, and at one of its
// removal.
var lifecycles = []struct{ start, end step }{
	{
		start: step{"after creating the sandbox", "POST", "name=ms_POD_step_", afterEngine, 0},
		end:   step{"before stopping the container", "POST", "/stop?", beforeEngine, 0},
	},
	{
		start: step{"before creating the container", "POST", "name=ms_app_step_", beforeEngine, 0},
		end:   step{"after stopping the container", "POST", "/stop?", afterEngine, 0},
	},
	{
		start: step{"after creating the container", "POST", "name=ms_app_step_", afterEngine, 0},
		end:   step{"before removing the container", "DELETE", "/containers/", beforeEngine, 0},
	},
	{
		start: step{"after starting the sandbox", "POST", "/start", afterEngine, 0},
		end:   step{"after removing the container", "DELETE", "/containers/", afterEngine, 0},
	},
	{
		start: step{"before starting the container", "POST", "/start", beforeEngine, 1},
		end:   step{"before removing the sandbox", "DELETE", "/containers/", beforeEngine, 1},
	},
	{
		start: step{"after starting the container", "POST", "/start", afterEngine, 1},
		end:   step{"after removing the sandbox", "DELETE", "/containers/", afterEngine, 1},
	},
}

// stepPod returns a Pod with everything that could be left behind on its node: a host port and volumes.
func stepPod(node, image string) string {
	return fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: step}
spec:
  nodeName: %s
  terminationGracePeriodSeconds: 1
  containers:
  - name: app
    image: %q
    command: [/bin/sleep, "600"]
    ports: [{containerPort: 80, hostPort: 8080}]
    volumeMounts: [{name: disk, mountPath: /disk, subPath: part}, {name: memory, mountPath: /memory}]
  volumes: [{name: disk, emptyDir: {}}, {name: memory, emptyDir: {medium: Memory}}]
`, node, image)
}

// A node's agent is killed while it starts and removes a Pod. The Pod must still run exactly once, and later leave
// nothing behind.
func TestAgentKilledAtEachStepRunsPodOnce(t *testing.T) {
	t.Parallel()
	f := newServer(t, defaultSettings())
	other := f.addNode(t)
	m := f.addNode(t, "--live-restore=false", "--insecure-registry="+f.network.Gateway().String()+"/32")
	f.deployShop(t)
	probers := f.startProbers(t, other)
	g := newGate(t, m.host.Socket())
	m.host.BusyboxImage(t, "sleep:1")
	slow := f.slowImage(t, m)
	m.stop(t)
	f.startAgent(t, m, "--docker-host", g.dockerHost())
	f.awaitDNS(t, m)
	f.awaitHeartbeats(t, m)
	before := m.settledPodState(t)
	f.checkUndisturbed(t, probers, func() {
		for _, life := range lifecycles {
			reached := g.arm(life.start)
			f.commit(t, life.start.name, map[string]string{"step.yaml": stepPod(m.name, "sleep:1")})
			f.killAt(t, m, reached, life.start.name, "--docker-host", g.dockerHost())
			f.awaitStepPod(t, m, life.start.name, 1)
			if cmp.Equal(before, m.podState(t)) {
				t.Fatal("a running Pod leaves no traces, so this test proves nothing")
			}
			reached = g.arm(life.end)
			f.commit(t, life.end.name, map[string]string{"step.yaml": ""})
			f.killAt(t, m, reached, life.end.name, "--docker-host", g.dockerHost())
			f.awaitStepPod(t, m, life.end.name, 0)
			f.awaitNoLeftovers(t, m, before, life.end.name)
		}
		const pulling = "while pulling the image"
		f.commit(t, pulling, map[string]string{"step.yaml": stepPod(m.name, slow.name)})
		f.killAt(t, m, slow.requested, pulling)
		slow.release()
		f.awaitStepPod(t, m, pulling, 1)
		f.commit(t, "no Pod", map[string]string{"step.yaml": ""})
		f.awaitStepPod(t, m, pulling, 0)
		f.awaitNoLeftovers(t, m, before, pulling)
	})
}

// awaitNoLeftovers waits until a node's host has no more traces of Pods than before.
func (f *fleet) awaitNoLeftovers(t *testing.T, m *fleetNode, before hostState, killed string) {
	t.Helper()
	eventually(t, "nothing is left of a Pod whose agent was killed "+killed, func() error {
		if diff := cmp.Diff(before, m.podState(t)); diff != "" {
			return fmt.Errorf("-before +after:\n%s", diff)
		}
		return nil
	})
}

// killAt kills the agent when it has reached a step, and starts it again with additional flags.
func (f *fleet) killAt(t *testing.T, m *fleetNode, reached <-chan struct{}, step string, args ...string) {
	t.Helper()
	eventually(t, "the agent is held "+step, func() error {
		select {
		case <-reached:
			return nil
		default:
			return fmt.Errorf("not reached; the engine has %v", m.stepContainers(t))
		}
	})
	m.kill(t)
	f.startAgent(t, m, args...)
}

// awaitStepPod waits until the engine runs each container of the Pod exactly n times, and the Pod has no other
// containers.
func (f *fleet) awaitStepPod(t *testing.T, m *fleetNode, killed string, n int) {
	t.Helper()
	want := map[string]int{}
	if n > 0 {
		want = map[string]int{"POD running": n, "app running": n}
		f.converge(t, f.head(t))
	}
	eventually(t, "the Pod has the right containers after its agent was killed "+killed, func() error {
		if diff := cmp.Diff(want, m.stepContainers(t)); diff != "" {
			return fmt.Errorf("containers of the Pod (-want +got):\n%s", diff)
		}
		return nil
	})
}

// stepContainers counts the containers of the Pod by name and state.
func (m *fleetNode) stepContainers(t testing.TB) map[string]int {
	t.Helper()
	var list []struct {
		State  string
		Labels map[string]string
	}
	filter := urlQuery([]byte(`{"label":["mainstay.dev/pod-name=step"]}`))
	m.host.API(t, "GET", "/containers/json?all=1&filters="+filter, nil, &list)
	found := map[string]int{}
	for _, c := range list {
		found[c.Labels["mainstay.dev/container"]+" "+c.State]++
	}
	return found
}

// firewallTestLink matches the links with which the agent itself tests the host's firewall, in the output of ip.
var firewallTestLink = regexp.MustCompile(`(\w+)@\S+ .* alias \S+ firewall-`)

// settledPodState is like podState, but waits until the agent is not creating a link to test the firewall. Such a link
// gets its alias last, so podState would not recognize it yet.
func (m *fleetNode) settledPodState(t testing.TB) (state hostState) {
	t.Helper()
	links := func() string { return m.host.Run(t, "ip", "-o", "link", "show", "type", "veth") }
	eventually(t, "the links of "+m.name+" have settled", func() error {
		before := links()
		for line := range strings.Lines(before) {
			if !strings.Contains(line, " eth0@") && !strings.Contains(line, " alias ") {
				return fmt.Errorf("a link has no alias: %s", line)
			}
		}
		state = m.podState(t)
		if diff := cmp.Diff(before, links()); diff != "" {
			return fmt.Errorf("they changed:\n%s", diff)
		}
		return nil
	})
	return state
}

// podState returns everything that Pods have on a node besides containers: links, routes, firewall rules, files and
// mounts.
func (m *fleetNode) podState(t testing.TB) hostState {
	t.Helper()
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		t.Fatal(err)
	}
	files := m.host.Run(t, "find", filepath.Join(m.data, "node", "pods"), "-maxdepth", "1")
	found := hostState{"files": stableLines(files)}
	for line := range strings.Lines(string(mounts)) {
		if at := strings.Fields(line)[4]; strings.HasPrefix(at, m.data) {
			found["mounts"] = append(found["mounts"], at)
		}
	}
	commands := []string{"ip -o link show", "ip -o -4 route show"}
	for line := range strings.Lines(m.host.Run(t, "nft", "list", "tables")) {
		// The table of Services keeps chains of deleted Services.
		if line = strings.TrimSpace(line); !strings.HasSuffix(line, "-services") {
			commands = append(commands, "nft list "+line)
		}
	}
	var testLinks []string
	for _, command := range commands {
		words := strings.Fields(command)
		text := m.host.Run(t, words[0], words[1:]...)
		for _, link := range firewallTestLink.FindAllStringSubmatch(text, -1) {
			testLinks = append(testLinks, link[1])
		}
		found[command] = slices.DeleteFunc(stableLines(text), func(line string) bool {
			return slices.ContainsFunc(testLinks, func(link string) bool { return strings.Contains(line, link) })
		})
	}
	return found
}

// slowImage is an image that its registry withholds until release is called.
type slowImage struct {
	name      string
	requested chan struct{} // closed at the first request for one of its layers
	release   func()
}

// slowImage creates an image that exists only in its registry.
func (f *fleet) slowImage(t *testing.T, m *fleetNode) slowImage {
	t.Helper()
	listener, err := net.Listen("tcp", f.network.Gateway().String()+":0")
	if err != nil {
		t.Fatal(err)
	}
	released := make(chan struct{})
	image := slowImage{
		name:      listener.Addr().String() + "/slow:1",
		requested: make(chan struct{}),
		release:   sync.OnceFunc(func() { close(released) }),
	}
	noteRequest := sync.OnceFunc(func() { close(image.requested) })
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	handler := func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/blobs/sha256:") {
			noteRequest()
			select {
			case <-released:
			case <-r.Context().Done():
				return
			}
		}
		images.ServeHTTP(w, r)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(handler)}}
	server.Start()
	t.Cleanup(server.Close)
	t.Cleanup(image.release)
	m.host.BusyboxImage(t, image.name) // its id is always new, because it depends on the time
	m.host.API(t, "POST", "/images/"+strings.TrimSuffix(image.name, ":1")+"/push?tag=1", map[string]string{}, nil)
	m.host.API(t, "DELETE", "/images/"+image.name, nil, nil)
	return image
}
