package cli

import (
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// logTailLines is how many of a container's last log lines are shown. That is usually enough to show an error and where
// it came from.
const logTailLines = 3

// crashedContainer returns the name of the Pod's container that exited unexpectedly, or "" if there is none.
func crashedContainer(pod *corev1.Pod) string {
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if object.IsCrashing(&c) {
			return c.Name
		}
	}
	return ""
}

// addLogTails adds the last log lines of the containers that keep workloads from being ready: for the first workloads,
// and for those at the root of the findings. It skips logs that it cannot read.
func addLogTails(ctx context.Context, c *client, workloads []Workload, findings []health.Finding) {
	ctx, cancel := context.WithTimeout(ctx, logTailTimeout)
	defer cancel()
	var g errgroup.Group
	for i := range workloads {
		w := &workloads[i]
		isRoot := func(f health.Finding) bool { return f.Root == w.ref() }
		if w.crashedContainer == "" || i >= shownNotReady && !slices.ContainsFunc(findings, isRoot) {
			continue
		}
		g.Go(func() error {
			log, _ := c.getRaw(ctx, request{
				path:   apiPath(object.KindFor[*corev1.Pod](), w.Namespace, w.Pod) + "/log",
				query:  url.Values{"container": {w.crashedContainer}, "tailLines": {strconv.Itoa(logTailLines)}},
				accept: "*/*",
			})
			for line := range strings.Lines(string(log)) {
				line = oneLine(line)
				if line != "" {
					w.LogTail = append(w.LogTail, line)
				}
			}
			return nil
		})
	}
	_ = g.Wait() // the goroutines never return an error
}
