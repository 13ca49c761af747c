package node

import (
	"context"
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/build"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/features"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/logarchive"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/node/volumetask"
)

// cluster is a server, an engine and an agent in one synctest bubble.
type cluster struct {
	composeContainers func(context.Context) (map[string][]string, error) // see Config

	t      *testing.T
	server *server
	engine *runtimetest.Fake
	dir    string
	stop   func()

	deletedLogs *logarchive.Archive // of the running agent
	shutdown    Shutdown
	extra       hook.Feature       // used at the next start of the agent
	tasks       *volumetask.Runner // used at the next start of the agent
	eviction    eviction.Settings  // used at the next start of the agent

	newBuilds func() *build.Runner // called at each start of the agent; may be nil
	builds    *build.Runner        // of the running agent
}

const image1, image2 = "example.com/app:1", "example.com/app:2"

// inCluster runs a test in a synctest bubble, with a cluster whose agent has started.
func inCluster(t *testing.T, test func(c *cluster)) {
	t.Helper()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{
			t:        t,
			server:   newServer(),
			engine:   runtimetest.NewFake(image1, image2),
			dir:      dir,
			eviction: kubeletSettings(),
		}
		c.setExitCodes(nil)
		c.start()
		defer func() { c.stop() }()
		test(c)
	})
}

// start starts an agent on the cluster's engine.
func (c *cluster) start() {
	c.startOn(c.engine)
	c.settle()
}

// startOn starts an agent on an engine and sets stop, which stops the agent. To the engine and the server, it is as if
// the agent was killed.
func (c *cluster) startOn(engine runtime.Engine) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	deletedLogs := logarchive.Open(c.dir, logarchive.DefaultSize, slog.New(slog.DiscardHandler))
	c.deletedLogs = deletedLogs
	if c.newBuilds != nil {
		c.builds = c.newBuilds()
	}
	parts := features.Config{
		Runtime:     engine,
		Eviction:    c.eviction,
		Tasks:       c.tasks,
		Builds:      c.builds,
		DeletedLogs: deletedLogs,
		Host:        features.Host{ComposeContainers: c.composeContainers},
	}
	go func() {
		done <- Run(ctx, Config{
			Name:     "n1",
			Cluster:  "c1",
			Client:   nodeproto.NewWithTransport(c.server, "http://server"),
			Runtime:  engine,
			Features: func(n *hook.Node) []hook.Feature { return append(parts.List(n), c.extra) },
			DataDir:  c.dir,
			Shutdown: &c.shutdown,
			Log:      slog.New(slog.NewTextHandler(io.Discard, nil)),
		})
	}()
	c.stop = func() {
		cancel()
		if err := <-done; err != nil {
			c.t.Errorf("agent ended with %v", err)
		}
		c.stop = func() {}
	}
}

func (c *cluster) restart() {
	c.stop()
	c.start()
}

// settle lets a moment of virtual time pass, enough for a Pod to start or stop.
func (c *cluster) settle() { c.advance(1500 * time.Millisecond) }

// advance lets virtual time pass, and waits until nothing is left to do.
func (c *cluster) advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// starts counts how often the engine was asked to start a container.
func (c *cluster) starts(container string) int {
	n := 0
	for _, call := range c.engine.Calls() {
		if call.Method == "StartContainer" && call.Container == container {
			n++
		}
	}
	return n
}

// containerID returns the engine's ID of a container's newest instance, "" if there is none.
func (c *cluster) containerID(uid types.UID, container string) string {
	pods, err := c.engine.Pods(context.Background())
	if err != nil {
		c.t.Fatal(err)
	}
	id := ""
	for _, p := range pods {
		for _, cont := range p.Containers {
			if p.Pod.UID == uid && cont.Name == container {
				id = cont.ID
			}
		}
	}
	return id
}

// node returns the Node that is stored on the server.
func (c *cluster) node() *corev1.Node {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	return c.server.node.DeepCopy()
}

// polls counts the long polls so far.
func (c *cluster) polls() int {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	return c.server.requests[nodeproto.PathPods]
}

// wantStatus checks a Pod's status, as describe writes it.
func (c *cluster) wantStatus(uid types.UID, want string) {
	c.t.Helper()
	if got := c.server.show(uid); got != want {
		c.t.Errorf("status = %q, want %q", got, want)
	}
}

// aPod returns a Pod with one container that runs until it is stopped. The given changes are applied to the Pod.
func aPod(name string, change ...func(*corev1.Pod)) *corev1.Pod {
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:  "default",
			Name:       name,
			UID:        types.UID("uid-" + name),
			Generation: 1,
		},
		Spec: corev1.PodSpec{
			NodeName: "n1", RestartPolicy: corev1.RestartPolicyAlways,
			Containers: []corev1.Container{{Name: "app", Image: image1, ImagePullPolicy: corev1.PullIfNotPresent}},
		},
		Status: corev1.PodStatus{Phase: corev1.PodPending},
	}
	for _, fn := range change {
		fn(pod)
	}
	return pod
}

// withScript makes a Pod's container run a shell script.
func withScript(script string) func(*corev1.Pod) {
	return func(p *corev1.Pod) { p.Spec.Containers[0].Command = []string{"sh", "-c", script} }
}

func withRestartPolicy(r corev1.RestartPolicy) func(*corev1.Pod) {
	return func(p *corev1.Pod) { p.Spec.RestartPolicy = r }
}

// execOf returns an exec handler for a probe.
func execOf(command string) corev1.ProbeHandler {
	return corev1.ProbeHandler{Exec: &corev1.ExecAction{Command: []string{command}}}
}

// execHook returns an exec handler for a lifecycle hook.
func execHook(command string) *corev1.LifecycleHandler {
	return &corev1.LifecycleHandler{Exec: &corev1.ExecAction{Command: []string{command}}}
}

// always makes every container behave the same.
func always(b runtimetest.Behaviour) func(runtime.ContainerConfig) runtimetest.Behaviour {
	return func(runtime.ContainerConfig) runtimetest.Behaviour { return b }
}
