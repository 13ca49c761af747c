package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// app returns the app container of a Deployment that has one Pod.
func (c *cluster) app(t *testing.T, name string) container {
	t.Helper()
	for full, found := range c.containers(t) {
		if strings.HasPrefix(full, "ms_app_"+name+"-") {
			return found
		}
	}
	t.Fatalf("no app container of %s among %v", name, c.containers(t))
	return container{}
}

// foreignContainer starts a container that does not belong to Mainstay, and returns its id.
func (c *cluster) foreignContainer(t *testing.T) string {
	t.Helper()
	var made struct {
		ID string `json:"Id"`
	}
	config := map[string]any{"Image": "hello:1.0", "Labels": map[string]string{"app": "web"}}
	c.host.API(t, "POST", "/containers/create?name=foreign", config, &made)
	c.host.API(t, "POST", "/containers/"+made.ID+"/start", nil, nil)
	return made.ID
}

func (c *cluster) running(t *testing.T, id string) bool {
	t.Helper()
	var inspect struct{ State struct{ Running bool } }
	c.host.API(t, "GET", "/containers/"+id+"/json", nil, &inspect)
	return inspect.State.Running
}

func TestKilledMainstayRestartsNoContainer(t *testing.T) {
	const host = "web.example.com"
	c := newCluster(t, map[string]string{
		"web.yaml":     deployment("web", "hello:1.0", 3),
		"outside.yaml": published("web", host),
	})
	c.up(t)
	c.converge(t, c.head(t))
	client := c.ask(t, host)
	before := c.containers(t) // including the HTTP router's container
	for range 3 {
		c.kill(t)
		c.up(t)
	}
	c.ready(t, 3)
	if diff := cmp.Diff(before, c.containers(t)); diff != "" {
		t.Errorf("P5: killing Mainstay touched containers:\n%s", diff)
	}
	c.kill(t)
	c.upgrade(t)
	c.up(t)
	c.awaitSecondRouter(t)
	client.check(t)
	if revisions := c.mainstay(t, "get", "revisions", "-o", "name"); strings.Count(revisions, "\n") != 1 {
		t.Errorf("a restart made revisions:\n%s", revisions)
	}
}

// upgrade makes the next start use a different binary: the same program with one harmless byte appended.
func (c *cluster) upgrade(t testing.TB) {
	t.Helper()
	program, err := os.ReadFile(c.bin)
	if err != nil {
		t.Fatal(err)
	}
	c.bin = filepath.Join(c.host.Dir, "mainstay-next")
	writeProgram(t, c.bin, append(program, 0))
}

// ready waits until there are exactly n Pods, and all are Ready.
func (c *cluster) ready(t testing.TB, n int) {
	t.Helper()
	c.eventually(t, fmt.Sprint(n, " Pods Ready"), func() error {
		pods, err := c.tryPods()
		if err != nil {
			return err
		}
		ready := 0
		for _, p := range pods {
			if p.Ready && !p.Deleted {
				ready++
			}
		}
		if ready != n || len(pods) != n {
			return fmt.Errorf("%d of %d Pods are Ready: %+v", ready, len(pods), pods)
		}
		return nil
	})
}

func TestLostDataDirectoryIsRebuiltAndAdoptsWhatRuns(t *testing.T) {
	c := newCluster(t, map[string]string{
		"web.yaml":  deployment("web", "hello:1.0", 3),
		"pod.yaml":  barePod("lone", "hello:1.0"),
		"gone.yaml": deployment("gone", "hello:1.0", 1),
	})
	c.up(t)
	c.converge(t, c.head(t))
	containers := c.containers(t)
	pods := c.pods(t)
	c.kill(t)
	if err := os.RemoveAll(c.data); err != nil {
		t.Fatal(err)
	}
	// The repository has changed in the meantime. Mainstay removes what is no longer declared, but touches nothing
	// else.
	second := c.commit(t, "drop gone", map[string]string{"gone.yaml": ""})
	c.up(t)
	c.converge(t, second)
	c.ready(t, 4)
	after := c.containers(t)
	for name, was := range containers {
		if strings.Contains(name, "gone-") {
			if _, still := after[name]; still {
				t.Errorf("%s still runs", name)
			}
			continue
		}
		if diff := cmp.Diff(was, after[name]); diff != "" {
			t.Errorf("%s was touched by the rebuild:\n%s", name, diff)
		}
	}
	uids := map[string]string{}
	for _, p := range pods {
		uids[p.Name] = p.UID
	}
	for _, p := range c.pods(t) {
		if uids[p.Name] != p.UID {
			t.Errorf("pod %s has uid %s, had %q", p.Name, p.UID, uids[p.Name])
		}
	}
}

func TestRebuildOfAnUnchangedRepositoryStartsAndStopsNothing(t *testing.T) {
	c := newCluster(t, map[string]string{"web.yaml": deployment("web", "hello:1.0", 2)})
	c.up(t)
	c.converge(t, c.head(t))
	before := c.containers(t)
	c.stop(t)
	if err := os.RemoveAll(c.data); err != nil {
		t.Fatal(err)
	}
	c.up(t)
	c.converge(t, c.head(t))
	c.ready(t, 2)
	if diff := cmp.Diff(before, c.containers(t)); diff != "" {
		t.Errorf("the rebuild touched containers:\n%s", diff)
	}
	log, err := os.ReadFile(c.logPath())
	if err != nil || !strings.Contains(string(log), "0 to start, 0 to stop") {
		t.Errorf("the log does not say 0 to start, 0 to stop (%v):\n%s", err, tail(log, 4096))
	}
}

func TestEngineRestartWithLiveRestoreRestartsNoContainer(t *testing.T) {
	c := newCluster(t, map[string]string{"web.yaml": deployment("web", "hello:1.0", 2)})
	c.up(t)
	c.converge(t, c.head(t))
	before := c.containers(t)
	c.host.StopEngine(t)
	c.host.StartEngine(t)
	c.host.KillEngine(t)
	c.host.StartEngine(t)
	// A new Pod shows that the agent is connected to the engine again.
	c.converge(t, c.commit(t, "another", map[string]string{"late.yaml": deployment("late", "hello:1.0", 1)}))
	after := c.containers(t)
	for name, was := range before {
		if diff := cmp.Diff(was, after[name]); diff != "" {
			t.Errorf("P5: restarting the engine touched %s:\n%s", name, diff)
		}
	}
}

func TestContainersTamperedWithByHandAreRepaired(t *testing.T) {
	c := newCluster(t, map[string]string{"web.yaml": deployment("web", "hello:1.0", 1)})
	c.up(t)
	c.converge(t, c.head(t))
	name := c.pods(t)[0].Name
	for _, step := range []struct{ what, method, path string }{
		{"killed", "POST", "/containers/%s/kill"},
		{"paused", "POST", "/containers/%s/pause"},
		{"renamed", "POST", "/containers/%s/rename?name=renamed"},
	} {
		t.Run(step.what, func(t *testing.T) {
			was := c.anyApp(t)
			c.host.API(t, step.method, fmt.Sprintf(step.path, was.ID), nil, nil)
			c.eventually(t, "the Pod answers again", func() error { return c.answers(t) })
			if got := c.pods(t); len(got) != 1 || got[0].Name != name {
				t.Errorf("pods = %+v, want still %s", got, name)
			}
		})
	}
	t.Run("removed", func(t *testing.T) {
		c.host.API(t, "DELETE", "/containers/"+c.anyApp(t).ID+"?force=true", nil, nil)
		c.repairedAtOnce(t)
	})
	t.Run("sandbox removed", func(t *testing.T) {
		for full, found := range c.containers(t) {
			if !strings.HasPrefix(full, "ms_app_") && full != "renamed" {
				c.host.API(t, "DELETE", "/containers/"+found.ID+"?force=true", nil, nil)
			}
		}
		c.repairedAtOnce(t)
	})
	t.Run("all restarted", func(t *testing.T) {
		before := c.containers(t)
		for _, sandbox := range []bool{false, true} { // sandbox last: the engine cannot restart containers after it
			for name, found := range before {
				if strings.HasPrefix(name, "ms_POD_") == sandbox {
					c.host.API(t, "POST", "/containers/"+found.ID+"/restart?t=0", nil, nil)
				}
			}
		}
		c.eventually(t, "the Pod answers in another sandbox", func() error {
			for name, now := range c.containers(t) {
				if strings.HasPrefix(name, "ms_POD_") && now.ID == before[name].ID {
					return errors.New("the old sandbox still runs, so the containers may be in different networks")
				}
			}
			return c.answers(t)
		})
	})
}

// repairedAtOnce waits until the Pod answers, and fails the test if Mainstay backed off before it restarted the Pod. A
// few sightings of CrashLoopBackOff are allowed: between the forced stop and the removal of a container, it looks
// crashed.
func (c *cluster) repairedAtOnce(t *testing.T) {
	t.Helper()
	const allowed = 3
	seen := 0
	c.eventually(t, "the Pod answers again", func() error {
		out, err := c.try("get", "pods", "-o", "yaml")
		if err == nil && strings.Contains(out, "CrashLoopBackOff") {
			seen++
		}
		return c.answers(t)
	})
	if seen > allowed {
		t.Errorf("the Pod was in CrashLoopBackOff %d times, as if it had crashed", seen)
	}
}

// anyApp waits until the only Pod's app container runs and returns it, even if it was renamed.
func (c *cluster) anyApp(t *testing.T) (app container) {
	t.Helper()
	c.eventually(t, "the app runs", func() error {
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

// answers returns an error unless the only Pod answers a request over the network.
func (c *cluster) answers(t *testing.T) error {
	pods := c.pods(t)
	if len(pods) != 1 || pods[0].IP == "" {
		return fmt.Errorf("pods = %+v", pods)
	}
	get := binary(t, "github.com/mainstay-cluster/mainstay/e2e/get")
	_, err := c.run(get, "http://"+pods[0].IP+":8080/healthz")
	return err
}

func TestNothingIsPrunedBecauseTheRepositoryIsUnreadable(t *testing.T) {
	c := newCluster(t, map[string]string{"web.yaml": deployment("web", "hello:1.0", 1)})
	c.up(t)
	c.converge(t, c.head(t))
	good := c.head(t)
	before := c.containers(t)
	for _, fault := range []struct {
		name          string
		begin, repair func()
	}{
		{
			name: "the branch is deleted",
			begin: func() {
				c.git(t, "checkout", "-q", "--detach")
				c.git(t, "branch", "-D", "main")
			},
			repair: func() { c.git(t, "checkout", "-q", "-b", "main", good) },
		},
		{
			name:   "the repository is gone",
			begin:  func() { c.move(t, ".git", "away") },
			repair: func() { c.move(t, "away", ".git") },
		},
		{
			name:   "every manifest is deleted",
			begin:  func() { c.commit(t, "empty", map[string]string{"web.yaml": ""}) },
			repair: func() { c.git(t, "reset", "-q", "--hard", good) },
		},
	} {
		t.Run(fault.name, func(t *testing.T) {
			fault.begin()
			c.eventually(t, "status reports the fault", func() error {
				out, err := c.try("status")
				if err == nil && !strings.Contains(strings.ToLower(out), "reject") {
					return fmt.Errorf("status reports no fault:\n%s", out)
				}
				return nil
			})
			if diff := cmp.Diff(before, c.containers(t)); diff != "" {
				t.Errorf("P3: containers were touched:\n%s", diff)
			}
			fault.repair()
		})
	}
	c.converge(t, c.commit(t, "web 2.0", map[string]string{"web.yaml": deployment("web", "hello:2.0", 1)}))
}

func (c *cluster) move(t *testing.T, from, to string) {
	t.Helper()
	if err := os.Rename(filepath.Join(c.repo, from), filepath.Join(c.repo, to)); err != nil {
		t.Fatal(err)
	}
}
