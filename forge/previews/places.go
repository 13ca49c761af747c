package previews

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// failureGrace is how long after a push a failed preview keeps its place, so that its author can inspect it.
const failureGrace = time.Hour

// updateRequest records since when a pull request asks for a place. A push does not send it to the end of the line.
func updateRequest(p *object.Preview, pull openPull, now time.Time) {
	switch {
	case isOver(p) || pull.needsLabel:
		p.RequestedAt = metav1.Time{}
	case p.RequestedAt.IsZero() && p.Deployed == nil:
		p.RequestedAt = metav1.NewTime(now.Truncate(time.Second))
		p.PushedAt = p.RequestedAt // so that a label on an old pull request starts a whole lifetime
	}
}

// inOrderOfRequest sorts previews so that a free place goes to the one that has waited longest.
func inOrderOfRequest(all []object.Preview) []object.Preview {
	slices.SortStableFunc(all, func(a, b object.Preview) int {
		return cmp.Or(a.RequestedAt.Compare(b.RequestedAt.Time), cmp.Compare(a.Pull, b.Pull))
	})
	return all
}

// needsLabelMessage is that of a bot's preview which nobody has asked for.
const needsLabelMessage = "a bot has opened this pull request: add the label " + forge.PreviewLabel + " to start it"

// declinedMessage is that of a preview which a label has ended.
const declinedMessage = "this pull request has the label " + forge.NoPreviewLabel

// whyNoPlace says why a project can have no further preview, or returns "".
func whyNoPlace(all []object.Preview, spec *object.PreviewsSpec) string {
	var holders []string
	for _, other := range slices.Backward(all) {
		if other.Deployed != nil && object.PreviewedProject(other.Namespace) == spec.Project {
			holders = append(holders, strconv.Itoa(other.Pull))
		}
	}
	if len(holders) < spec.Max {
		return ""
	}
	const text = "spec.previews.max allows only %d at a time: " +
		"close one of the pull requests %s, or give it the label %s"
	return fmt.Sprintf(text, spec.Max, display.FirstNames(holders, 10), forge.NoPreviewLabel)
}

// makeRoom ends as many dispensable previews as others wait for a place. The oldest pull requests go first.
func (w wanted) makeRoom(r state.Reader, all []object.Preview, now time.Time) {
	for _, spec := range w.specs {
		var holders []*object.Preview
		excess := -spec.Max
		for i := range slices.Backward(all) {
			switch p := &all[i]; {
			case object.PreviewedProject(p.Namespace) != spec.Project || isOver(p):
			case p.Deployed != nil:
				holders, excess = append(holders, p), excess+1
			case !w.open[p.Pull].needsLabel && p.Inputs == "":
				excess++
			}
		}
		for _, p := range holders {
			if why := w.whyDispensable(r, p, now); excess > 0 && why != "" {
				expire(p, rest.Truncate(why, maxMessageLen))
				excess--
			}
		}
	}
}

// whyDispensable returns the message for a preview that gives its place to one that waits, or "".
func (w wanted) whyDispensable(r state.Reader, p *object.Preview, now time.Time) string {
	const yields = "another pull request needed its place"
	switch {
	case w.open[p.Pull].needsLabel:
		return yields + ": add the label " + forge.PreviewLabel + ", and push to start it again"
	case p.Phase != object.PreviewFailed:
	case now.Sub(p.PushedAt.Time) > failureGrace || !hasContainer(r, p.Namespace):
		return "it had failed, and " + yields + ": push to start it again\n" + p.Message
	}
	return ""
}

// hasContainer also counts a container that has crashed, whose log the author may need.
func hasContainer(r state.Reader, namespace string) bool {
	exists := func(s corev1.ContainerStatus) bool { return s.ContainerID != "" }
	for pod := range state.List[*corev1.Pod](r, namespace) {
		if slices.ContainsFunc(pod.Status.ContainerStatuses, exists) {
			return true
		}
	}
	return false
}
