package node

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/checkpoint"
)

// editCheckpoint changes the checkpoint of an agent that is stopped.
func (c *cluster) editCheckpoint(edit func(*checkpoint.Data)) {
	var data checkpoint.Data
	path := filepath.Join(c.dir, checkpoint.FileName)
	if err := atomicfile.ReadJSON(path, &data); err != nil {
		c.t.Fatal(err)
	}
	edit(&data)
	if err := atomicfile.WriteJSON(path, data); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) completeOneShot() {
	options := dockeropts.ContainerOptions{Restart: "no", OneShot: true}
	c.server.bind(aPod("p", withOptions("app", options), withScript("sleep 1; exit 0"), restartingInPlace))
	c.advance(time.Minute)
}

func TestP17PruneAndRestartDoNotRepeatAOneShot(t *testing.T) {
	for name, whileDown := range map[string]func(c *cluster){
		"restart":   func(*cluster) {},
		"no server": func(c *cluster) { c.server.failRequests(unreachable) },
		"rebuild":   func(c *cluster) { c.server.loseStore() },
		"reboot, and the sandbox is pruned too": func(c *cluster) {
			c.engine.Reboot()
			c.engine.RemoveSandbox("uid-p")
		},
		"upgrade": func(c *cluster) { c.editCheckpoint(func(data *checkpoint.Data) { data.Completions = nil }) },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.completeOneShot()
				before := c.server.status("uid-p").ContainerStatuses[0].State
				c.engine.Remove(c.containerID("uid-p", "app"))
				for range 2 {
					c.stop()
					whileDown(c)
					c.start()
					c.advance(time.Minute)
				}
				c.wantStatus("uid-p", "Running app#0:Completed(0)")
				diff := cmp.Diff(before, c.server.status("uid-p").ContainerStatuses[0].State)
				if c.starts("app") != 1 || diff != "" && name != "upgrade" {
					t.Errorf("%d starts; state (-before +after):\n%s", c.starts("app"), diff)
				}
			})
		})
	}
}

func (c *cluster) failWith(restart string) {
	options := dockeropts.ContainerOptions{Restart: restart, OneShot: true}
	c.server.bind(aPod("p", withOptions("app", options), withScript("sleep 1; exit 2"), restartingInPlace))
	c.advance(time.Minute)
}

func TestPruneDoesNotRepeatAFailure(t *testing.T) {
	for restart, want := range map[string]string{
		"no":           "Running app#0:Error(2)",
		"on-failure:2": "Running app#2:Error(2)",
	} {
		t.Run(restart, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.failWith(restart)
				starts := c.starts("app")
				c.engine.Remove(c.containerID("uid-p", "app"))
				for range 3 {
					c.advance(time.Minute)
					c.wantStatus("uid-p", want)
					c.restart()
				}
				if got := c.starts("app"); got != starts {
					t.Errorf("%d starts after the prune", got-starts)
				}
				c.engine.Reboot()
				c.restart()
				c.advance(3 * time.Minute)
				if got := c.starts("app"); got != 2*starts {
					t.Errorf("%d starts before a reboot, and %d after it", starts, got-starts)
				}
			})
		})
	}
}

func TestCompletionIsForgottenWithItsPod(t *testing.T) {
	t.Run("completed", func(t *testing.T) { testCompletionIsForgotten(t, (*cluster).completeOneShot) })
	t.Run("failed", func(t *testing.T) { testCompletionIsForgotten(t, func(c *cluster) { c.failWith("no") }) })
}

func testCompletionIsForgotten(t *testing.T, exit func(*cluster)) {
	inCluster(t, func(c *cluster) {
		exit(c)
		c.stop()
		c.engine.Remove(c.containerID("uid-p", "app"))
		c.engine.RemoveSandbox("uid-p")
		c.server.drop("uid-p")
		c.start()
		c.advance(time.Minute)
		c.stop()
		c.editCheckpoint(func(data *checkpoint.Data) {
			if len(data.Completed)+len(data.Completions) > 0 {
				t.Errorf("the checkpoint has %+v", data)
			}
		})
	})
}
