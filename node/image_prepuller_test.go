package node

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

const missingImage = "127.0.0.1:1/none:1"

// requestPrePull sets which images the server wants on the node.
func (c *cluster) requestPrePull(images ...string) {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	c.server.pull = images
	c.server.bump()
}

// pullCondition returns the node's condition about pre-pulls from the server.
func (c *cluster) pullCondition() corev1.NodeCondition {
	for _, cond := range c.node().Status.Conditions {
		if cond.Type == object.PullCondition {
			return cond
		}
	}
	c.t.Error("the node has no pull condition")
	return corev1.NodeCondition{}
}

// reportsImage reports whether the node has reported an image.
func (c *cluster) reportsImage(image string) bool {
	named := func(i corev1.ContainerImage) bool { return slices.Contains(i.Names, image) }
	return slices.ContainsFunc(c.node().Status.Images, named)
}

// countEnsureImage counts how often the engine was asked to make an image present.
func (c *cluster) countEnsureImage(image string) (n int) {
	for _, call := range c.engine.Calls() {
		if call.Method == "EnsureImage" && call.Image == image {
			n++
		}
	}
	return n
}

// P6: a wanted image is pulled and reported within a moment, without any Pod.
func TestPrePullReportsImage(t *testing.T) {
	inCluster(t, func(c *cluster) {
		if got := c.pullCondition(); got.Status != corev1.ConditionTrue {
			t.Errorf("condition = %+v, want True from the start", got)
		}
		c.engine.SetRegistry("new:1", nil)
		c.requestPrePull("new:1")
		c.settle()
		if !c.reportsImage("new:1") {
			t.Errorf("images = %+v, want new:1 among them immediately", c.node().Status.Images)
		}
		c.requestPrePull()
		c.advance(time.Minute)
		if !c.reportsImage("new:1") {
			t.Error("an image is no longer reported once no server asks for it")
		}
		polls := c.polls()
		c.advance(time.Minute)
		if more := c.polls() - polls; more > 7 {
			t.Errorf("%d polls in a minute without a change", more)
		}
	})
}

func TestPrePullFailureIsReportedAndRetried(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.SetRegistry(missingImage, errors.New("connection refused"))
		c.engine.SetRegistry("new:1", nil)
		c.requestPrePull(missingImage, "new:1")
		c.settle()
		got := c.pullCondition()
		want := "pull image " + missingImage + ": connection refused"
		if got.Status != corev1.ConditionFalse || got.Message != want {
			t.Errorf("condition = %+v, want False and %q", got, want)
		}
		if !c.reportsImage("new:1") {
			t.Error("the other image was not pulled")
		}
		c.advance(65 * time.Second) // tries at 0, 10, 30; the next at 70
		if n := c.countEnsureImage(missingImage); n != 3 {
			t.Errorf("%d tries in 66 s, want 3", n)
		}
		c.engine.SetRegistry(missingImage, nil)
		c.advance(10 * time.Second)
		if got := c.pullCondition(); got.Status != corev1.ConditionTrue || !c.reportsImage(missingImage) {
			t.Errorf("condition = %+v, want True, and the image listed", got)
		}
	})
}

func TestPrePullConcurrencyIsLimited(t *testing.T) {
	inCluster(t, func(c *cluster) {
		var now, most atomic.Int64
		c.engine.Intercept(func(ctx context.Context, call runtimetest.Call) error {
			if call.Method != "EnsureImage" {
				return nil
			}
			most.Store(max(most.Load(), now.Add(1)))
			defer now.Add(-1)
			select {
			case <-time.After(time.Minute):
				return nil
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		})
		for _, ref := range []string{"a:1", "b:1", "c:1", "d:1"} {
			c.engine.SetRegistry(ref, nil)
		}
		c.requestPrePull("a:1", "b:1", "c:1", "d:1")
		c.advance(30 * time.Second)
		c.requestPrePull("c:1", "d:1") // the pulls of a and b are cancelled
		c.advance(70 * time.Second)
		if most.Load() != 2 || !c.reportsImage("c:1") || !c.reportsImage("d:1") || c.reportsImage("a:1") {
			t.Errorf("%d concurrently, images = %+v, want 2 and c and d alone", most.Load(), c.node().Status.Images)
		}
	})
}

func TestPrePullRepeatsForRemovedImage(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.SetRegistry("new:1", nil)
		c.requestPrePull("new:1")
		c.settle()
		c.engine.RemoveImage("new:1")
		c.advance(nodeStatusInterval + time.Second)
		if n := c.countEnsureImage("new:1"); n < 3 || !c.reportsImage("new:1") { // pulled, found missing, pulled again
			t.Errorf("%d calls, images = %+v, want it pulled again", n, c.node().Status.Images)
		}
		c.requestPrePull()
		c.settle()
		c.engine.RemoveImage("new:1")
		c.advance(2 * nodeStatusInterval)
		if c.reportsImage("new:1") {
			t.Error("a removed image is still reported")
		}
	})
}
