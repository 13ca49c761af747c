package simulate

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/cluster/reload"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// unpulledImages lists the images of new and changed Pods that no node has pulled yet. Such an image may not exist in
// its registry. It skips images that may be present on a node but missing from the node's status.
func unpulledImages(before, after state.Reader) []string {
	if state.Len[*corev1.Node](before) == 0 {
		return nil
	}
	wanted := map[string]bool{}
	for pod := range state.List[*corev1.Pod](after, "") {
		previous, ok := state.Get[*corev1.Pod](before, state.KeyOf(pod))
		if ok && previous.UID == pod.UID &&
			(previous == pod || len(podspec.ChangedImages(&previous.Spec, &pod.Spec)) == 0) {
			continue
		}
		for _, image := range object.PodImages(&pod.Spec) {
			if !object.IsBuiltImage(image) { // see plan.ImageChanges
				wanted[image] = true
			}
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	for pod := range state.List[*corev1.Pod](before, "") {
		for image := range startedImages(pod) {
			delete(wanted, image)
		}
	}
	images := slices.Sorted(maps.Keys(wanted))
	for node := range state.List[*corev1.Node](before, "") {
		if len(images) == 0 {
			break
		}
		images = podcontrol.ImagesToPull(node, images)
	}
	return images
}

// startedImages yields the images from which a Pod's containers were started.
func startedImages(pod *corev1.Pod) iter.Seq[string] {
	return func(yield func(string) bool) {
		for c := range podspec.Containers(&pod.Spec) {
			hasStarted := func(s corev1.ContainerStatus) bool { return s.Name == c.Name && s.ImageID != "" }
			started := slices.ContainsFunc(pod.Status.ContainerStatuses, hasStarted) ||
				slices.ContainsFunc(pod.Status.InitContainerStatuses, hasStarted)
			if started && c.Name != podspec.OutdatedContainer(pod) && !yield(c.Image) {
				return
			}
		}
	}
}

// blockedBudgets lists the PodDisruptionBudgets, as namespace/name, that would newly block all evictions, including new
// budgets. Such a budget prevents draining the nodes that its Pods run on.
func blockedBudgets(before, after state.Reader) (names []string) {
	for budget := range state.List[*policyv1.PodDisruptionBudget](after, "") {
		if status := podcontrol.BudgetStatusOf(after, budget); status.Allowed > 0 || status.Expected == 0 {
			continue
		}
		earlier, ok := state.Get[*policyv1.PodDisruptionBudget](before, state.KeyOf(budget))
		if !ok || podcontrol.BudgetStatusOf(before, earlier).Allowed > 0 {
			names = append(names, state.KeyOf(budget).String())
		}
	}
	return names
}

// untriedNotes returns a note for each changed template, ConfigMap or Secret of a workload that gets no new Pods.
func untriedNotes(before, after state.Reader, changes []plan.ObjectChange) (notes []object.Problem) {
	byObject := changesByObject(changes)
	for _, u := range reload.Untried(before, after, slices.Collect(maps.Keys(byObject))) {
		const format = "%s %s keeps its Pods, so no container starts with the changed %s %s, " +
			"and a mistake would show only later: run `mainstay restart %s/%[2]s` to try it now"
		w, change := u.Workload, byObject[u.Config]
		note := object.Problem{Path: change.Path, Line: change.Line, Code: object.CodeRecommendation}
		note.Message = fmt.Sprintf(format, w.Kind, w.Name, u.Config.Kind, u.Config.Name, strings.ToLower(w.Kind))
		if u.IsTemplate() {
			note.Message = u.TemplateNote()
		}
		notes = append(notes, note)
	}
	return notes
}

// uncheckedNotes returns a note for each server that gets a new template, and whose responses nothing will check.
func uncheckedNotes(before, after state.Reader, changes []plan.ObjectChange, now time.Time) (notes []object.Problem) {
	var updated []object.Subject
	for i := range changes {
		if subject := subjectOf(&changes[i]); subject.IsLongRunning() && changesPodSpec(before, after, subject) {
			updated = append(updated, subject)
		}
	}
	byObject := changesByObject(changes)
	for _, server := range health.UncheckedServers(before, after, updated, now) {
		const format = "%s has not been seen to serve plain HTTP%s, so the commit converges even if it responds only " +
			"with errors: add a %s"
		change, name := byObject[object.SubjectOf(server.Workload)], wording.Name(server.Workload)
		notes = append(notes, object.Problem{
			Path:    change.Path,
			Line:    change.Line,
			Code:    object.CodeRecommendation,
			Message: name.Sprintf(format, name.Short(), server.OnPorts(), wording.ReadinessProbe),
		})
	}
	return notes
}

// changesPodSpec reports whether a workload or a Pod exists in both readers, with different Pod specs.
func changesPodSpec(before, after state.Reader, workload object.Subject) bool {
	kind, _ := object.ByName(workload.Kind)
	key := state.Key{Namespace: workload.Namespace, Name: workload.Name}
	old, existed := state.GetKind(before, kind, key)
	current, exists := state.GetKind(after, kind, key)
	if !existed || !exists {
		return false
	}
	oldSpec, _ := object.PodSpec(old)
	spec, _ := object.PodSpec(current)
	return !apiequality.Semantic.DeepEqual(oldSpec, spec)
}

func changesByObject(changes []plan.ObjectChange) map[object.Subject]*plan.ObjectChange {
	byObject := map[object.Subject]*plan.ObjectChange{}
	for i := range changes {
		byObject[subjectOf(&changes[i])] = &changes[i]
	}
	return byObject
}

func subjectOf(c *plan.ObjectChange) object.Subject {
	return object.Subject{Kind: c.Kind, Namespace: c.Namespace, Name: c.Name}
}
