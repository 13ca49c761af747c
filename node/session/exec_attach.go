package session

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// targetContainer is the container that an exec or attach session connects to.
type targetContainer struct {
	pod      *corev1.Pod
	name     string
	id       string    // the engine's container ID
	debugger *debugger // nil for a declared container
}

// findTarget finds one of a Pod's declared or debug containers. It fails if the container is not running.
func (m *Manager) findTarget(pod *corev1.Pod, name string) (target targetContainer, err error) {
	target = targetContainer{pod: pod, name: name}
	target.debugger, target.id = m.debuggerOf(pod.UID, name)
	if target.debugger != nil {
		return target, nil
	}
	if _, err := m.DebugID(pod.UID, name); err != nil {
		return target, err
	}
	target.id, err = runningID(pod, name)
	return target, err
}

// exec runs a command in a container.
func (m *Manager) exec(
	ctx context.Context, target targetContainer, command []string, streams runtime.Streams,
) (int, error) {
	code, err := m.rt.ExecSession(ctx, target.id, command, streams)
	if !errors.Is(err, runtime.ErrNotStarted) {
		return code, err
	}
	message := fmt.Sprintf("%q did not start in container %s", command[0], target.name)
	if target.debugger != nil {
		return 0, errors.New(message)
	}
	return 0, fmt.Errorf("%s. If its image lacks the binary, use a debug container:\n"+
		"  kubectl debug -it -n %s %s --image=busybox --target=%s",
		message, target.pod.Namespace, target.pod.Name, target.name)
}

// attach connects to a container's main process. It fails if the container has exited, or if it is a debug container
// that wrote all its output before the client attached. After such an error, kubectl debug prints the log.
func (m *Manager) attach(ctx context.Context, target targetContainer, streams runtime.Streams) error {
	var written atomic.Bool
	for _, out := range []*io.Writer{&streams.Stdout, &streams.Stderr} {
		if *out != nil {
			*out = writeDetector{*out, &written}
		}
	}
	err := m.rt.Attach(ctx, target.id, streams)
	missed := err == nil && target.debugger != nil && !written.Load() && m.hasOutput(ctx, target.id)
	if missed || errors.Is(err, runtime.ErrExited) {
		return fmt.Errorf("container %s has exited: its output is in its log", target.name)
	}
	return err
}

// hasOutput reports whether a container has a log that is not empty.
func (m *Manager) hasOutput(ctx context.Context, id string) bool {
	log, err := m.rt.Logs(ctx, id, runtime.LogOptions{})
	if err != nil {
		return false
	}
	defer log.Close()
	_, err = io.ReadFull(log, make([]byte, 1))
	return err == nil
}

// writeDetector sets written when something is written to it.
type writeDetector struct {
	io.Writer
	written *atomic.Bool
}

func (n writeDetector) Write(p []byte) (int, error) {
	n.written.Store(true)
	return n.Writer.Write(p)
}
