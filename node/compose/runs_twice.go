package compose

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// ForeignContainers returns the running containers that Compose itself has started, by project.
type ForeignContainers func(context.Context) (map[string][]string, error)

type runsTwice struct {
	*hook.Node
	rt      Runtime
	foreign ForeignContainers

	mu      sync.Mutex
	message string // "" if no project runs twice; guarded by mu
}

func runsTwiceFeature(node *hook.Node, rt Runtime, foreign ForeignContainers) hook.Feature {
	if foreign == nil {
		return hook.Feature{}
	}
	r := &runsTwice{Node: node, rt: rt, foreign: foreign}
	return hook.Feature{Observer: hook.Observer{Refresh: r.observeCompose}, NodeStatus: r.addCondition}
}

// observeCompose records which projects run both here and under Compose, as after a script has started an old container
// by its name. The agent stops neither: one is not its own, and the other serves. An error keeps the last result.
func (r *runsTwice) observeCompose(ctx context.Context) {
	message, err := r.findRunningTwice(ctx)
	if err != nil {
		r.Log.Debug("cannot list the containers of Compose", "err", err)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.message = message
}

func (r *runsTwice) findRunningTwice(ctx context.Context) (message string, _ error) {
	theirs, err := r.foreign(ctx)
	isTheirs := func(pod hook.Pod) bool { return len(theirs[projectOf(pod.Pod)]) > 0 }
	if err != nil || !slices.ContainsFunc(r.Pods(), isTheirs) {
		return "", err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, runtime.ListTimeout, runtime.ErrTimeout)
	defer cancel()
	pods, err := r.rt.Pods(ctx)
	return describeRunningTwice(pods, theirs), err
}

// describeRunningTwice names the projects that have running containers both in pods and among those of Compose.
func describeRunningTwice(pods []runtime.Pod, theirs map[string][]string) string {
	const text = "project %s also runs under Compose (%s), and both may write to the same files: " +
		"run `docker compose -p %[1]s stop` there, and check the data"
	isRunning := func(c runtime.Container) bool { return c.State == runtime.Running }
	var texts []string
	for _, p := range pods {
		project := projectOf(p.Pod)
		if names := theirs[project]; len(names) > 0 && slices.ContainsFunc(p.Containers, isRunning) {
			texts = append(texts, fmt.Sprintf(text, project, display.FirstFew(slices.Sorted(slices.Values(names)))))
		}
	}
	slices.Sort(texts)
	return strings.Join(slices.Compact(texts), "; ")
}

// projectOf returns the name that Compose has for the project of a Pod, or "". The Pod may be nil.
func projectOf(pod *corev1.Pod) string {
	if pod == nil {
		return ""
	}
	return pod.Annotations[dockeropts.PodOptionKey("project")]
}

func (r *runsTwice) addCondition(s *corev1.NodeStatus) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.message != "" {
		s.Conditions = append(s.Conditions, corev1.NodeCondition{
			Type:    composeview.RunsTwiceCondition,
			Status:  corev1.ConditionTrue,
			Reason:  "ComposeContainersRunning",
			Message: r.message,
		})
	}
}
