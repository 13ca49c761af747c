package session

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// targetContainer is the container that an exec or attach session connects to.
type targetContainer struct {
	pod      *corev1.Pod
	name     string
	id       string    // the engine's container ID
	debugger *debugger // nil for a declared container
	isCopied bool      // the command runs in a one-off copy of the container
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

// findOriginal finds the newest instance of a declared container, for a one-off copy. It may have exited.
func findOriginal(pod *corev1.Pod, name string) (targetContainer, error) {
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		id := s.ContainerID
		if last := s.LastTerminationState.Terminated; id == "" && last != nil {
			id = last.ContainerID
		}
		if s.Name == name && id != "" {
			id = strings.TrimPrefix(id, containerIDPrefix)
			return targetContainer{pod: pod, name: name, id: id, isCopied: true}, nil
		}
	}
	const format = "container %q in pod %q has never started, so it cannot be copied: " +
		"if an init container is failing, choose that one"
	return targetContainer{}, apierrors.NewBadRequest(fmt.Sprintf(format, name, pod.Name))
}

// exec runs a command in a container, or in a copy of it.
func (m *Manager) exec(
	ctx context.Context, target targetContainer, command runtime.Command, streams runtime.Streams,
) (int, error) {
	run := m.rt.ExecSession
	if target.isCopied {
		run = m.rt.RunOneOff
	}
	code, err := run(ctx, target.id, command, streams)
	if (code != 0 || err != nil) && ctx.Err() == nil && m.isStopping(target.pod) {
		return code, reportStop(target.pod, streams, err)
	}
	if !errors.Is(err, runtime.ErrNotStarted) || target.isCopied { // the error of a copy has the engine's reason
		return code, err
	}
	message := fmt.Sprintf("%q did not start in container %s", command.Args[0], target.name)
	if target.debugger != nil || command.User != "" || composeview.PartOf(target.pod) != nil {
		return 0, errors.New(message)
	}
	return 0, fmt.Errorf("%s. If its image lacks the binary, use a debug container:\n"+
		"  kubectl debug -it -n %s %s --image=busybox --target=%s",
		message, target.pod.Namespace, target.pod.Name, target.name)
}

func (m *Manager) isStopping(pod *corev1.Pod) bool {
	current := m.agent.Pod(pod.UID)
	return current == nil || current.DeletionTimestamp != nil
}

// reportStop tells the user that a command has ended because its Pod was stopped. An exit code cannot carry a reason,
// so that goes to the command's output. err is the session's own error, and may be nil.
func reportStop(pod *corev1.Pod, streams runtime.Streams, err error) error {
	const format = "the command was ended because %s is being replaced or removed: see `mainstay history`"
	message := fmt.Sprintf(format, composeview.PodTitle(pod))
	switch { // a write fails only if the client has gone
	case err != nil:
		return errors.New(message)
	case streams.TTY && streams.Stdout != nil:
		fmt.Fprintf(streams.Stdout, "\r\nmainstay: %s\r\n", message)
	case streams.Stderr != nil:
		fmt.Fprintf(streams.Stderr, "mainstay: %s\n", message)
	}
	return nil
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
