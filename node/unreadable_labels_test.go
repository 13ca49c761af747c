package node

import (
	"context"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// unreadableLabelsEngine is an engine whose labels contain only a Pod's name and uid.
type unreadableLabelsEngine struct{ runtime.Engine }

func (u unreadableLabelsEngine) Pods(ctx context.Context) ([]runtime.Pod, error) {
	pods, err := u.Engine.Pods(ctx)
	for i, p := range pods {
		pods[i].Pod = &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Namespace: p.Pod.Namespace,
			Name:      p.Pod.Name,
			UID:       p.Pod.UID,
		}}
	}
	return pods, err
}

// P5: a Pod whose labels cannot be read keeps running until a server says that it must stop.
func TestPodWithUnreadableLabelsKeepsRunning(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.settle()
		id := c.containerID("uid-web", "app")
		c.stop()
		c.server.failRequests(unreachable)
		c.startOn(unreadableLabelsEngine{c.engine})
		c.advance(5 * time.Minute)
		if got := c.containerID("uid-web", "app"); got != id || c.starts("app") != 1 || c.stops() != 0 {
			t.Errorf("without a server: container %s after %d starts and %d stops, want %s untouched",
				got, c.starts("app"), c.stops(), id)
		}
		c.server.drop("uid-web")
		c.server.failRequests(nil)
		c.advance(time.Minute)
		if c.containerID("uid-web", "app") != "" || c.stops() != 1 {
			t.Errorf("a Pod that is gone was not stopped and removed (%d stops)", c.stops())
		}
	})
}

// stops counts how often the engine was asked to stop a container.
func (c *cluster) stops() (n int) {
	for _, call := range c.engine.Calls() {
		if call.Method == "StopContainer" {
			n++
		}
	}
	return n
}
