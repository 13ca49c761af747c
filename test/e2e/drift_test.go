//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	// relistInterval is the interval at which agents list all containers, even without events.
	relistInterval = 10 * time.Second
	// settledAfter is the age after which Mainstay's container can no longer be confused with a copy.
	settledAfter = 12 * time.Second
)

func TestDriftOfLimitsIsCorrectedInPlace(t *testing.T) {
	t.Parallel()
	f := newShop(t, 1, defaultSettings())
	f.checkUndisturbed(t, f.startProbers(t, f.nodes...), func() { f.changeLimits(t, f.nodes[0]) })
}

// changeLimits changes the limits, network and name of a Pod's containers. Mainstay must restore the limits of the
// Pod's spec without restarting a container.
func (f *fleet) changeLimits(t *testing.T, m *fleetNode) {
	pod, app := m.webPod(t, "")
	sandbox := ""
	for name := range m.containers(t) {
		if strings.HasPrefix(name, "ms_POD_"+pod+"_") {
			sandbox = name
		}
	}
	limits := []string{"--memory=64m", "--memory-swap=64m", "--cpu-quota=10000", "--pids-limit=50", "--restart=always"}
	for _, command := range [][]string{
		slices.Concat([]string{"update"}, limits, []string{app, sandbox}),
		{"network", "disconnect", "none", sandbox},
		{"rename", app, "web"},
	} {
		if out, err := m.docker(t, command...); err != nil {
			t.Fatal(command, err, out)
		}
	}
	if out, err := m.docker(t, "network", "connect", "bridge", sandbox); err == nil {
		t.Errorf("a Pod can be connected to another network: %s", out)
	}
	eventually(t, "the limits are those of the spec", func() error {
		var found struct {
			HostConfig struct {
				Memory, CPUQuota, PidsLimit int64
				RestartPolicy               struct{ Name string }
			}
		}
		m.host.API(t, "GET", "/containers/web/json", nil, &found)
		is := found.HostConfig
		if is.Memory <= 64<<20 || is.CPUQuota > 0 || is.PidsLimit <= 50 || is.RestartPolicy.Name != "no" {
			return fmt.Errorf("%+v", is)
		}
		return nil
	})
	eventually(t, "an Event reports the correction", func() error {
		return findLine(f.mainstay(t, "events", "--for", "pod/"+pod), "LimitsRestored")
	})
	if out, err := m.docker(t, "rename", "web", app); err != nil {
		t.Fatal(err, out)
	}
}

// docker runs a docker command on the host, as an administrator would.
func (c *cluster) docker(t testing.TB, args ...string) (string, error) {
	t.Helper()
	args = append([]string{"--host", c.host.DockerHost()}, args...)
	out, err := c.host.Command(t.Context(), "docker", args...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// All firewall tables that Mainstay created on a node are deleted. The agent must restore them, without touching a
// container.
func TestDriftOfFirewallRulesIsCorrected(t *testing.T) {
	t.Parallel()
	f := newShop(t, 2, defaultSettings())
	m := f.nodes[1]
	probers := f.startProbers(t, f.nodes...)
	awaitSteady(t, probers...)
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
	awaitSteady(t, probers...)
	checkUntouched(t, before, f.containersOn(t, f.nodes...))
}

// Foreign containers resemble Mainstay's, one by its labels and one by its name, and the engine is pruned. No container
// may be touched, neither ours nor the foreign ones.
func TestForeignContainersAreLeftAlone(t *testing.T) {
	t.Parallel()
	f := newShop(t, 1, defaultSettings())
	m := f.nodes[0]
	f.checkUndisturbed(t, f.startProbers(t, m), func() {
		time.Sleep(settledAfter) // the containers only have to be old enough
		_, name := m.webPod(t, "")
		was := m.containers(t)[name]
		var inspect struct {
			Config struct{ Labels map[string]string }
		}
		m.host.API(t, "GET", "/containers/"+was.ID+"/json", nil, &inspect)
		copies := []string{
			m.startForeign(t, "copied-labels", inspect.Config.Labels),
			m.startForeign(t, strings.Replace(name, "ms_app_", "ms_app_my-", 1), nil),
		}
		m.host.API(t, "POST", "/images/prune", nil, nil)
		m.host.API(t, "POST", "/containers/prune", nil, nil)
		m.host.API(t, "POST", "/networks/prune", nil, nil)
		m.host.API(t, "POST", "/volumes/prune", nil, nil)
		f.awaitRelist(t, m)
		for _, id := range copies {
			if !m.running(t, id) {
				t.Errorf("a foreign container was stopped: %s", id)
			}
			m.host.API(t, "DELETE", "/containers/"+id+"?force=1", nil, nil)
		}
	})
}

// startForeign starts a container that does not belong to Mainstay.
func (m *fleetNode) startForeign(t *testing.T, name string, labels map[string]string) (id string) {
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

// awaitRelist waits until an agent has listed all containers, and has had time to act on what it found.
func (f *fleet) awaitRelist(t *testing.T, m *fleetNode) {
	t.Helper()
	kubectl := binary(t, "k8s.io/kubernetes/cmd/kubectl")
	want := 0
	eventually(t, "the agent lists its containers", func() error {
		metrics, err := f.run(kubectl, "get", "--raw", "/api/v1/nodes/"+m.name+"/metrics")
		if err != nil {
			return err
		}
		var got int
		_, value, _ := strings.Cut(metrics, "\nmainstay_node_look_seconds_count ")
		if _, err := fmt.Sscan(value, &got); err != nil {
			t.Fatalf("no count of relists: %v\n%s", err, metrics)
		}
		if want == 0 {
			want = got + 3 // the one that may be running, a whole one, and the next
		}
		if got < want {
			return fmt.Errorf("%d relists, want %d", got, want)
		}
		return nil
	})
}

func TestDriftOfContainersIsCorrected(t *testing.T) {
	t.Parallel()
	c := newCluster(t, map[string]string{"web.yaml": deployment("web", "hello:1.0", 1)})
	c.up(t)
	c.converge(t, c.head(t))
	name := c.pods(t)[0].Name
	for _, step := range []struct{ what, method, path string }{
		{"killed", "POST", "/containers/%s/kill"},
		{"paused", "POST", "/containers/%s/pause"},
		{"renamed", "POST", "/containers/%s/rename?name=renamed"},
	} {
		mustRun(t, step.what, func(t *testing.T) {
			was := c.awaitAppContainer(t)
			c.host.API(t, step.method, fmt.Sprintf(step.path, was.ID), nil, nil)
			eventually(t, "the Pod responds again", func() error { return c.podResponds(t) })
			if got := c.pods(t); len(got) != 1 || got[0].Name != name {
				t.Errorf("pods = %+v, want still %s", got, name)
			}
		})
	}
	mustRun(t, "removed", func(t *testing.T) {
		c.checkRestartsWithoutBackOff(t, func(app container) {
			c.host.API(t, "DELETE", "/containers/"+app.ID+"?force=true", nil, nil)
		})
	})
	mustRun(t, "sandbox removed", func(t *testing.T) {
		c.checkRestartsWithoutBackOff(t, func(container) {
			for name, found := range c.containers(t) {
				if strings.HasPrefix(name, "ms_POD_") {
					c.host.API(t, "DELETE", "/containers/"+found.ID+"?force=true", nil, nil)
				}
			}
		})
	})
	mustRun(t, "all restarted", func(t *testing.T) {
		before := c.containers(t)
		for _, sandbox := range []bool{false, true} { // sandbox last: the engine cannot restart containers after it
			for name, found := range before {
				if strings.HasPrefix(name, "ms_POD_") == sandbox {
					// This fails if the agent removes the container between its stop and its start.
					if out, err := c.docker(t, "restart", "-t", "0", found.ID); err != nil {
						t.Logf("restart %s: %v: %s", name, err, out)
					}
				}
			}
		}
		eventually(t, "the Pod responds in another sandbox", func() error {
			for name, now := range c.containers(t) {
				if strings.HasPrefix(name, "ms_POD_") && now.ID == before[name].ID {
					return errors.New("the old sandbox still runs, so the containers may be in different networks")
				}
			}
			return c.podResponds(t)
		})
	})
}

// checkRestartsWithoutBackOff injects a fault, and fails the test if Mainstay backs off before it restarts the Pod.
// Between the forced stop and the removal of a container, it looks crashed, and a stalled agent keeps reporting that.
// Unlike a real back-off, this does not happen every time.
func (c *cluster) checkRestartsWithoutBackOff(t *testing.T, fault func(app container)) {
	t.Helper()
	const attempts = 3
	for range attempts {
		app := c.awaitAppContainer(t)
		fault(app)
		if backedOff := c.awaitReplacement(t, app); !backedOff {
			return
		}
	}
	t.Errorf("the Pod stayed in CrashLoopBackOff in all %d attempts, as if it had crashed", attempts)
}

// awaitReplacement waits until the Pod responds from a new container. The old one may still respond after its sandbox
// is gone. It reports whether the Pod was in CrashLoopBackOff for more than a moment.
func (c *cluster) awaitReplacement(t *testing.T, old container) (backedOff bool) {
	t.Helper()
	const (
		allowed     = 3
		halfBackOff = 5 * time.Second
	)
	var seen []time.Time
	eventually(t, "the Pod responds from a new container", func() error {
		out, err := c.try("get", "pods", "-o", "yaml")
		if err == nil && strings.Contains(out, "CrashLoopBackOff") {
			seen = append(seen, time.Now())
			return errors.New("it is in CrashLoopBackOff")
		}
		for name, found := range c.containers(t) {
			if strings.HasPrefix(name, "ms_app_") && found.ID != old.ID {
				return c.podResponds(t)
			}
		}
		return errors.New("there is no new container")
	})
	return len(seen) > allowed && seen[len(seen)-1].Sub(seen[0]) > halfBackOff
}

// awaitAppContainer waits until the only Pod's app container runs and returns it, even if it was renamed.
func (c *cluster) awaitAppContainer(t *testing.T) (app container) {
	t.Helper()
	eventually(t, "the app runs", func() error {
		all := c.containers(t)
		for full, found := range all {
			if strings.HasPrefix(full, "ms_app_") || full == "renamed" {
				app = found
				return nil
			}
		}
		return fmt.Errorf("no app container among %v", all)
	})
	return app
}

// podResponds returns an error unless the only Pod responds to a request over the network.
func (c *cluster) podResponds(t *testing.T) error {
	pods := c.pods(t)
	if len(pods) != 1 || pods[0].IP == "" {
		return fmt.Errorf("pods = %+v", pods)
	}
	get := binary(t, "github.com/mainstay-cluster/mainstay/test/e2e/get")
	_, err := c.run(get, "http://"+pods[0].IP+":8080/healthz")
	return err
}
