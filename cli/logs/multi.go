package logs

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
)

// maxFollowed limits how many logs one command follows, because each log needs a connection from the server to a node.
const maxFollowed = 50

// podContainer is a container of a Pod.
type podContainer struct {
	pod       *corev1.Pod
	container string
}

// pods returns the selected Pods: the Pod that args names, or all Pods that match --selector.
func (o *logsOptions) pods(
	ctx context.Context, c *client.Client, args []string, hints io.Writer,
) ([]*corev1.Pod, error) {
	if o.selector == "" {
		pod, err := o.findPodOrDeleted(ctx, c, args[0], hints)
		return []*corev1.Pod{pod}, err
	}
	pods, _, err := client.List[*corev1.Pod](ctx, c, c.Namespace, url.Values{"labelSelector": {o.selector}})
	if o.services != "" {
		pods = slices.DeleteFunc(pods, lacksLog)
	}
	if err == nil && len(pods) == 0 {
		err = command.Negativef("no Pod in namespace %s matches %s", c.Namespace, o.selector)
	}
	return pods, err
}

// containers returns the containers whose logs are printed. For a single Pod with several containers, it writes a note
// to hints.
func (o *logsOptions) containers(hints io.Writer, pods []*corev1.Pod) ([]podContainer, error) {
	if len(pods) > 1 {
		hints = io.Discard
	}
	var containers []podContainer
	for _, pod := range pods {
		names := lookup.ContainerNames(pod)
		for _, debug := range pod.Status.EphemeralContainerStatuses {
			if debug.ContainerID != "" { // a container that has not started has no log
				names = append(names, debug.Name)
			}
		}
		if !o.allContainers {
			name, err := lookup.SelectContainer(hints, pod, o.container)
			if err != nil {
				return nil, err
			}
			names = []string{name}
		}
		for _, name := range names {
			containers = append(containers, podContainer{pod, name})
		}
	}
	if o.follow && len(containers) > maxFollowed {
		return nil, fmt.Errorf("%d containers match; at most %d logs can be followed: narrow --selector",
			len(containers), maxFollowed)
	}
	return containers, nil
}

// streamAll copies several logs to w, with the Pod and container, or the Compose service, before each line. It prints
// one log after the other or, with --follow, each line as it arrives.
func (o *logsOptions) streamAll(ctx context.Context, c *client.Client, containers []podContainer, w io.Writer) error {
	g, ctx := errgroup.WithContext(ctx)
	if !o.follow {
		g.SetLimit(1) // one log after the other
	}
	writeMu := &sync.Mutex{}
	services := make([]*composeview.Part, len(containers))
	for i, source := range containers {
		services[i] = composeview.ServiceIn(source.pod, source.container)
	}
	names := lookup.NumberReplicas(services)
	for i, source := range containers {
		g.Go(func() error {
			name := cmp.Or(names[i], source.pod.Name+"/"+source.container)
			lines := &lineWriter{mu: writeMu, w: w, prefix: name + ": "}
			if err := o.stream(ctx, c, source, lines); err != nil {
				return err
			}
			return lines.flush()
		})
	}
	return g.Wait()
}

// lineWriter writes only whole lines to w, each after a prefix, so that several writers can share w.
type lineWriter struct {
	prefix  string
	partial []byte // the incomplete last line

	mu *sync.Mutex
	w  io.Writer // guarded by mu
}

// maxLine limits how many bytes of a line are buffered. A longer line is split.
const maxLine = 1 << 20

func (l *lineWriter) Write(p []byte) (int, error) {
	l.partial = append(l.partial, p...)
	end := bytes.LastIndexByte(l.partial, '\n') + 1
	if end == 0 && len(l.partial) > maxLine {
		return len(p), l.flush()
	}
	var out []byte
	for line := range bytes.Lines(l.partial[:end]) {
		out = append(append(out, l.prefix...), line...)
	}
	l.partial = append(l.partial[:0], l.partial[end:]...)
	l.mu.Lock()
	defer l.mu.Unlock()
	_, err := l.w.Write(out)
	return len(p), err
}

// flush terminates and writes the unfinished line, if any.
func (l *lineWriter) flush() error {
	if len(l.partial) == 0 {
		return nil
	}
	_, err := l.Write([]byte{'\n'})
	return err
}
