package session

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// maxDebuggers limits the debug containers of a node that are starting or running.
	maxDebuggers = 32
	// maxDebuggersOfPod limits the debug containers of one Pod, including exited ones, to keep the Pod object small.
	maxDebuggersOfPod = 20
	// maxDebugRequest limits the size of a request in bytes.
	maxDebugRequest = 1 << 20
	// pullTimeout limits the wait for a debug container's image.
	pullTimeout = 10 * time.Minute
	// unusedTimeout is how long a debug container may run without a session.
	unusedTimeout = 5 * time.Minute
	// exitedRetention is how long an exited debug container stays, so that its log can be read.
	exitedRetention = 5 * time.Minute
	// exitGrace is how long to wait after the attach session has closed before killing a debug container. It gives a
	// shell time to exit with its own code.
	exitGrace = time.Second
	// exitNotStarted is the exit code of a container that did not start.
	exitNotStarted = 128
	exitKilled     = 128 + 9 // by SIGKILL
)

var errUnused = errors.New("the debug session has ended")

// debugger is a debug container. It exists only in this agent's memory and on the engine.
type debugger struct {
	pod  *corev1.Pod
	spec corev1.EphemeralContainer
	wake wakeup.Signal // sessions has changed

	status   corev1.ContainerStatus // guarded by Manager.mu
	sessions int                    // guarded by Manager.mu
	attached bool                   // a client has attached at least once; guarded by Manager.mu
}

// startDebug accepts a debug container, which then runs until its session closes or the agent stops.
func (m *Manager) startDebug(runCtx context.Context, req request) error {
	var body nodeproto.DebugRequest
	if err := json.NewDecoder(io.LimitReader(req.Body, maxDebugRequest)).Decode(&body); err != nil {
		return apierrors.NewBadRequest("read the debug container: " + err.Error())
	}
	spec := body.Container
	namespace, _, _ := object.ParseBuiltImage(spec.Image)
	if object.IsBuiltImage(spec.Image) && namespace != req.pod.Namespace {
		return apierrors.NewBadRequest("a debug container can use only the built images of its Pod's namespace")
	}
	target := ""
	if spec.TargetContainerName != "" {
		var err error
		if target, err = runningID(req.pod, spec.TargetContainerName); err != nil {
			return err
		}
	}
	d := &debugger{pod: req.pod, spec: spec, wake: wakeup.New()}
	d.status = corev1.ContainerStatus{Name: spec.Name, Image: spec.Image}
	d.status.State.Waiting = &corev1.ContainerStateWaiting{Reason: "ContainerCreating"}
	if err := m.admit(d); err != nil {
		return err
	}
	m.agent.Changed(req.pod.UID)
	m.agent.Record(req.pod, "Debug",
		fmt.Sprintf("%s added debug container %s from %s", req.user, spec.Name, spec.Image))
	if target != "" {
		m.recordAccess(req, spec.TargetContainerName, target, "debug") // the target's files are reachable through /proc
	}
	m.running.Go(func() { m.runDebugger(runCtx, d, target) })
	return nil
}

// admit adds a debugger to the list. It fails if the name is taken, or if the node or the Pod has too many debug
// containers.
func (m *Manager) admit(d *debugger) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	var active, inPod int
	for _, other := range m.debug {
		if other.status.State.Terminated == nil {
			active++
		}
		if other.pod.UID != d.pod.UID {
			continue
		}
		inPod++
		if other.spec.Name == d.spec.Name {
			return apierrors.NewBadRequest(fmt.Sprintf("the Pod already has a debug container %q", d.spec.Name))
		}
	}
	if active >= maxDebuggers || inPod >= maxDebuggersOfPod {
		const why = "a node runs at most %d debug containers, and a Pod keeps at most %d: try again in a few minutes"
		return apierrors.NewTooManyRequests(fmt.Sprintf(why, maxDebuggers, maxDebuggersOfPod), 0)
	}
	m.debug = append(m.debug, d)
	return nil
}

// runDebugger manages a debug container's whole lifecycle, from the image pull to removal.
func (m *Manager) runDebugger(ctx context.Context, d *debugger, target string) {
	terminated := corev1.ContainerStateTerminated{ExitCode: exitNotStarted, Reason: "StartError"}
	id, err := m.startDebugContainer(ctx, d, target)
	if err == nil {
		terminated = m.waitForDebugExit(ctx, d, id)
	} else {
		terminated.Message = err.Error()
	}
	terminated.FinishedAt = metav1.Now().Rfc3339Copy()
	m.updateDebugger(d, func() { d.status.State = corev1.ContainerState{Terminated: &terminated} })
	backoff.Sleep(ctx, exitedRetention)
	if id != "" {
		if err := m.rt.RemoveContainer(context.WithoutCancel(ctx), id); err != nil {
			m.log.Warn("cannot remove a debug container; it stays until the agent restarts",
				"container", id, "err", err)
		}
	}
	m.updateDebugger(d, func() {
		m.debug = slices.DeleteFunc(m.debug, func(other *debugger) bool { return other == d })
	})
}

// updateDebugger calls fn with mu held, and triggers a report of the Pod's status.
func (m *Manager) updateDebugger(d *debugger, fn func()) {
	m.mu.Lock()
	fn()
	m.mu.Unlock()
	m.agent.Changed(d.pod.UID)
}

// startDebugContainer pulls the image and starts the container. The Pod's pull Secrets are not used: they are for
// declared images.
func (m *Manager) startDebugContainer(ctx context.Context, d *debugger, target string) (id string, err error) {
	ctx, cancel := context.WithTimeout(ctx, pullTimeout)
	defer cancel()
	c := corev1.Container(d.spec.EphemeralContainerCommon)
	c.StdinOnce = c.Stdin // otherwise the engine would cut off the output when a piped input ends
	image, err := m.rt.EnsureImage(ctx, c.Image, c.ImagePullPolicy, nil)
	if err != nil {
		return "", err
	}
	config := runtime.ContainerConfig{
		Pod:       d.pod,
		Container: &c,
		ImageID:   image,
		Command:   c.Command,
		Args:      c.Args,
	}
	for _, v := range c.Env {
		config.Env = append(config.Env, v.Name+"="+v.Value)
	}
	return m.rt.StartDebug(ctx, runtime.DebugConfig{ContainerConfig: config, Target: target})
}

// waitForDebugExit waits until a running debug container exits, or kills it when it is no longer used.
func (m *Manager) waitForDebugExit(ctx context.Context, d *debugger, id string) corev1.ContainerStateTerminated {
	terminated := corev1.ContainerStateTerminated{
		ContainerID: containerIDPrefix + id,
		StartedAt:   metav1.Now().Rfc3339Copy(),
	}
	m.updateDebugger(d, func() {
		d.status.ContainerID = terminated.ContainerID
		d.status.State = corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: terminated.StartedAt}}
	})
	waitCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	m.running.Go(func() { cancel(m.awaitUnused(waitCtx, d)) })
	code, err := m.rt.WaitDebug(waitCtx, id)
	terminated.ExitCode = int32(code)
	switch {
	case err != nil:
		terminated.ExitCode, terminated.Reason = exitKilled, "SessionEnded"
		if err := m.rt.StopContainer(context.WithoutCancel(ctx), id, 0); err != nil {
			m.log.Warn("cannot stop a debug container; it may still be running", "container", id, "err", err)
		}
	case code == 0:
		terminated.Reason = "Completed"
	default:
		terminated.Reason = "Error"
	}
	return terminated
}

// awaitUnused blocks until nobody uses a debug container any more, or ctx is done.
func (m *Manager) awaitUnused(ctx context.Context, d *debugger) error {
	for {
		var due <-chan time.Time
		m.mu.Lock()
		switch {
		case d.sessions > 0:
		case d.attached:
			due = time.After(exitGrace)
		default:
			due = time.After(unusedTimeout)
		}
		m.mu.Unlock()
		select {
		case <-d.wake:
		case <-due:
			return errUnused
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// useDebugger counts a session in a debug container until done is called.
func (m *Manager) useDebugger(d *debugger, kind string) (done func()) {
	count := func(n int) {
		m.mu.Lock()
		defer m.mu.Unlock()
		d.sessions += n
		d.attached = d.attached || kind == "attach"
		d.wake.Send()
	}
	count(1)
	return func() { count(-1) }
}

// debuggerOf returns a Pod's running debug container and its ID, or nil and "".
func (m *Manager) debuggerOf(uid types.UID, name string) (*debugger, string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if d := m.findDebugger(uid, name); d != nil && d.status.State.Running != nil {
		return d, strings.TrimPrefix(d.status.ContainerID, containerIDPrefix)
	}
	return nil, ""
}

// DebugID returns the engine's ID of a debug container that is running or has exited, or "" if the Pod has none of that
// name. If the container has not started, the error says why.
func (m *Manager) DebugID(uid types.UID, name string) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := m.findDebugger(uid, name)
	switch {
	case d == nil:
		return "", nil
	case d.status.ContainerID != "":
		return strings.TrimPrefix(d.status.ContainerID, containerIDPrefix), nil
	case d.status.State.Terminated != nil:
		why := d.status.State.Terminated.Message
		return "", apierrors.NewBadRequest(fmt.Sprintf("debug container %s did not start: %s", name, why))
	}
	const waiting = "debug container %s is waiting to start: the node may still be pulling %s"
	return "", apierrors.NewBadRequest(fmt.Sprintf(waiting, name, d.spec.Image))
}

// findDebugger returns a Pod's debug container, or nil. The caller holds mu.
func (m *Manager) findDebugger(uid types.UID, name string) *debugger {
	for _, d := range m.debug {
		if d.pod.UID == uid && d.spec.Name == name {
			return d
		}
	}
	return nil
}

// describeDebuggers sets the statuses of a Pod's debug containers, and returns their specs.
func (m *Manager) describeDebuggers(uid types.UID, status *corev1.PodStatus) (specs []corev1.EphemeralContainer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	status.EphemeralContainerStatuses = nil
	for _, d := range m.debug {
		if d.pod.UID == uid {
			specs = append(specs, d.spec)
			status.EphemeralContainerStatuses = append(status.EphemeralContainerStatuses, d.status)
		}
	}
	return specs
}
