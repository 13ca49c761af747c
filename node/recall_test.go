package node

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// P4: a container that crashes must not restart early because its agent was restarted.
func TestBackoffOutlivesTheAgent(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", running("exit 1")))
		c.after(35 * time.Second) // starts at 0, 0, 10 and 30
		if c.starts("app") != 4 {
			t.Fatalf("%d starts, want 4", c.starts("app"))
		}
		c.restart()
		c.after(25 * time.Second)
		if c.starts("app") != 4 {
			t.Errorf("%d starts, want none before 40s have passed", c.starts("app"))
		}
		c.after(20 * time.Second)
		if c.starts("app") != 5 {
			t.Errorf("%d starts, want one after 40s", c.starts("app"))
		}
	})
}

// P5: if a new agent reaches no server, a container restarts with the environment of its last attempt.
func TestEnvironmentOfTheLastAttemptIsUsedAgain(t *testing.T) {
	s := &server{requests: map[string]int{}, refuse: away}
	w := &worker{tools: &tools{client: link.NewVia(s, "http://server")}}
	pod := aPod("web", secretEnv)
	first := start{pod: pod, container: &pod.Spec.Containers[0]}
	again := first
	again.env = []string{"PASSWORD=old"}
	got, _, err := w.environment(context.Background(), again)
	if err != nil || !slices.Equal(got, again.env) {
		t.Errorf("environment = %v, %v, want that of the last attempt", got, err)
	}
	if _, _, err := w.environment(context.Background(), first); err == nil {
		t.Error("without a server and a last attempt there is no error")
	}
}

func TestALookFromBeforeARemovalBringsNothingBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, err := newAgent(Config{
			Name:    "n1",
			Cluster: "c1",
			Client:  link.NewVia(newServer()),
			Runtime: runtimetest.NewFake(),
			Log:     quiet(),
		})
		if err != nil {
			t.Fatal(err)
		}
		a.buried["uid-web"] = 5
		a.deliver(t.Context(), look{Number: 4, Pods: []runtime.Pod{{Pod: aPod("web")}}})
		if len(a.workers) != 0 {
			t.Error("a removed Pod got a new worker")
		}
	})
}

// P5: after a restart the agent knows its Pod range without a server.
func TestPodRangeOutlivesTheAgent(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.stop()
		c.server.answerWith(away)
		before := len(c.engine.Calls())
		c.start()
		isConfigure := func(call runtimetest.Call) bool { return call.Method == "Configure" }
		if !slices.ContainsFunc(c.engine.Calls()[before:], isConfigure) {
			t.Error("the runtime was not configured")
		}
	})
}

func TestInitContainersRunAgainInANewSandbox(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", func(p *corev1.Pod) {
			p.Spec.InitContainers = []corev1.Container{{Name: "setup", Image: image1, Command: []string{"true"}}}
		}))
		c.settle()
		c.engine.KillSandbox("uid-web")
		c.after(3 * time.Second)
		c.wants("uid-web", "Running setup#1:Completed(0) app#1:Ready")
	})
}

func TestRunRefusesAnIncompleteConfig(t *testing.T) {
	if err := Run(context.Background(), Config{Name: "n1"}); err == nil {
		t.Error("want an error that says what is missing")
	}
}

// The Pod range is saved only for restarts without a server, so a node must work even if saving fails.
func TestANodeWorksAlthoughItsPodRangeCannotBeKept(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.stop()
		// A directory in its place keeps the file from being written, as a full disk would.
		if err := os.MkdirAll(filepath.Join(c.dir, networkFile+".tmp"), 0o700); err != nil {
			t.Fatal(err)
		}
		c.server.give("10.244.9.0/24")
		c.start()
		c.server.bind(aPod("web"))
		c.settle()
		c.wants("uid-web", "Running app#0:Ready")
	})
}
