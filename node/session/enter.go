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

// destination is the container that an exec or attach session leads into.
type destination struct {
	pod      *corev1.Pod
	name     string
	id       string    // on the engine
	debugger *debugger // nil for a declared container
}

// destinationOf finds one of a Pod's declared or debug containers. It fails if the container is not running.
func (m *Manager) destinationOf(pod *corev1.Pod, name string) (to destination, err error) {
	to = destination{pod: pod, name: name}
	if to.debugger, to.id = m.debuggerOf(pod.UID, name); to.debugger != nil {
		return to, nil
	}
	if _, err := m.DebugID(pod.UID, name); err != nil {
		return to, err
	}
	to.id, err = runningID(pod, name)
	return to, err
}

// exec runs a command in a container.
func (m *Manager) exec(ctx context.Context, to destination, command []string, streams runtime.Streams) (int, error) {
	code, err := m.rt.ExecSession(ctx, to.id, command, streams)
	if !errors.Is(err, runtime.ErrNotStarted) {
		return code, err
	}
	why := fmt.Sprintf("%q did not start in container %s", command[0], to.name)
	if to.debugger != nil {
		return 0, errors.New(why)
	}
	return 0, fmt.Errorf("%s. If its image lacks the program, bring one that has it:\n"+
		"  kubectl debug -it -n %s %s --image=busybox --target=%s", why, to.pod.Namespace, to.pod.Name, to.name)
}

// attach connects to a container's main process. It fails if the container has ended, or if it is a debug container
// that wrote all its output before the client came. After such an error, kubectl debug prints the log.
func (m *Manager) attach(ctx context.Context, to destination, streams runtime.Streams) error {
	var shown atomic.Bool
	for _, out := range []*io.Writer{&streams.Stdout, &streams.Stderr} {
		if *out != nil {
			*out = noticing{*out, &shown}
		}
	}
	err := m.rt.Attach(ctx, to.id, streams)
	missed := err == nil && to.debugger != nil && !shown.Load() && m.hasOutput(ctx, to.id)
	if missed || errors.Is(err, runtime.ErrEnded) {
		return fmt.Errorf("container %s has ended: its output is in its log", to.name)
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

// noticing sets written when something is written to it.
type noticing struct {
	io.Writer
	written *atomic.Bool
}

func (n noticing) Write(p []byte) (int, error) {
	n.written.Store(true)
	return n.Writer.Write(p)
}
