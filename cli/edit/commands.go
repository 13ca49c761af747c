package edit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

const (
	// restartedAt is the annotation that `kubectl rollout restart` sets.
	restartedAt = object.RestartedAtAnnotation
	// unsyncedFor is how long a committed request for a run stays in the annotation. The cluster may not have seen it.
	unsyncedFor = 10 * time.Minute
)

// Restart changes the Pod templates of workloads, so that their Pods are replaced. Targets are results of Find.
func (e *Editor) Restart(ctx context.Context, targets []Target, now time.Time) error {
	var wanted []assignment
	upgraded := map[Target]bool{}
	for _, t := range targets {
		o := e.declared(t)
		if t.Kind == "CronJob" { // only a Compose service gets here unchecked
			return fmt.Errorf("%s runs on a schedule: `mainstay run` starts it now", titleOf(o))
		}
		if err := checkRollsOut(o.Object); err != nil {
			return fmt.Errorf("cannot restart %s (%s:%d): %w", t, o.Path, o.Line, err)
		}
		application := e.upgradedBy(o)
		if application == nil {
			wanted = append(wanted, timestamp(o, restartField(t.Kind), now))
			continue
		}
		if upgraded[targetOf(application)] {
			continue
		}
		upgrade := timestamp(application, fieldPath{"metadata", "annotations", restartedAt}, now)
		if _, err := e.tryAll(ctx, e.candidates(ctx, upgrade), upgrade, []assignment{upgrade}); err != nil {
			return err
		}
		upgraded[upgrade.target] = e.isDone(upgrade)
		if !upgraded[upgrade.target] { // the application is in no file that can be edited
			wanted = append(wanted, timestamp(o, restartField(t.Kind), now))
		}
	}
	return e.assign(ctx, wanted)
}

// restartField returns the field whose change replaces the Pods of a kind.
func restartField(kind string) fieldPath {
	if kind == "Pod" {
		return fieldPath{"metadata", "annotations", restartedAt}
	}
	return fieldPath{"spec", "template", "metadata", "annotations", restartedAt}
}

// timestamp returns the assignment that gives a field a later time.
func timestamp(o *load.Object, field fieldPath, now time.Time) assignment {
	last, _ := time.Parse(time.RFC3339, field.valueIn(o)) // zero if there is none
	return assignment{target: targetOf(o), field: field, value: formatTime(after(last, now))}
}

// upgradedBy returns the HelmRelease or the Application whose upgrade starts a chart's workload again, or nil.
func (e *Editor) upgradedBy(o *load.Object) *load.Object {
	if o.Release == "" || o.Application == nil || checksumField.valueIn(o) == "" {
		return nil
	}
	return e.withID(o.Application.Object.ID)
}

// CheckRestartable returns an error with the remedy if t's kind cannot be restarted.
func CheckRestartable(t Target) error {
	switch {
	case object.IsRestartable(t.Kind):
		return nil
	case t.Kind == "CronJob":
		return fmt.Errorf("a CronJob cannot be restarted: `mainstay run %s` starts a run now", t.Arg())
	}
	return fmt.Errorf("a %s has no Pods to restart: name a deployment, statefulset, daemonset or job", t.Kind)
}

// checkRollsOut returns an error if a workload's settings keep a new template from some of its Pods.
func checkRollsOut(obj object.Object) error {
	errOnDelete := errors.New("the strategy OnDelete keeps running Pods: set spec.updateStrategy.type to RollingUpdate")
	switch o := obj.(type) {
	case *appsv1.Deployment:
		if o.Spec.Paused {
			return errors.New("it is paused: remove spec.paused")
		}
	case *appsv1.DaemonSet:
		if o.Spec.UpdateStrategy.Type == appsv1.OnDeleteDaemonSetStrategyType {
			return errOnDelete
		}
	case *appsv1.StatefulSet:
		if o.Spec.UpdateStrategy.Type == appsv1.OnDeleteStatefulSetStrategyType {
			return errOnDelete
		}
		if object.Partition(o) > 0 {
			return errors.New("the Pods below its partition would keep running: " +
				"remove spec.updateStrategy.rollingUpdate.partition")
		}
	case *batchv1.Job:
		if ptr.Deref(o.Spec.Suspend, false) {
			return errors.New("it is suspended: remove spec.suspend")
		}
	}
	return nil
}

var runField = fieldPath{"metadata", "annotations", object.RunRequestedAnnotation}

// Run requests a run of each CronJob. isCommitted reports whether one of the files has a text in the last commit. An
// earlier request that was never committed is replaced, so that each commit starts one run.
func (e *Editor) Run(
	ctx context.Context, targets []Target, now time.Time, isCommitted func(text string, files []string) bool,
) error {
	var wanted []assignment
	for _, t := range targets {
		o := e.declared(t)
		if t.Kind != "CronJob" { // only a Compose service gets here unchecked
			const text = "%s has no x-mainstay.schedule: use `mainstay exec --fresh %s COMMAND`, " +
				"or `mainstay restart %[2]s` to run it again"
			return fmt.Errorf(text, titleOf(o), cmp.Or(composeview.PartOf(o.Object).Argument(), t.Name))
		}
		earlier, _ := object.ParseRunRequests(runField.valueIn(o)) // nil if there are none
		var requests []string
		var last time.Time
		for _, at := range earlier {
			if at.Sub(now) > object.RunRequestSkew {
				break // written with a wrong clock
			}
			last = at
			if now.Sub(at) < unsyncedFor && isCommitted(formatTime(at), append([]string{o.Path}, o.MadeOf...)) {
				requests = append(requests, formatTime(at))
			}
		}
		requests = append(requests, formatTime(after(last, now)))
		requests = requests[max(len(requests)-object.MaxRunRequests, 0):]
		wanted = append(wanted, assignment{target: t, field: runField, value: strings.Join(requests, ", ")})
	}
	return e.assign(ctx, wanted)
}

// after returns now in whole seconds, or the second after last if that is later.
func after(last, now time.Time) time.Time {
	now = now.Truncate(time.Second)
	if now.After(last) {
		return now
	}
	return last.Add(time.Second)
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// SetImages sets the images of containers, by their names. The name "*" stands for all other containers, including init
// containers. Each name must be in at least one target, and each target must have one of the names.
func (e *Editor) SetImages(ctx context.Context, targets []Target, images map[string]string) error {
	var wanted []assignment
	var names []string
	images = e.byContainer(targets, images)
	for _, t := range targets {
		containers := containersOf(e.declared(t))
		if len(containers) == 0 {
			return fmt.Errorf("%s has no containers: name a Pod or a workload", t)
		}
		count, first := len(wanted), len(names)
		for _, a := range containers {
			names = append(names, a.container)
			a.value = cmp.Or(images[a.container], images["*"])
			if a.value == "" {
				continue
			}
			if err := e.checkNotBuilt(a); err != nil {
				return err
			}
			wanted = append(wanted, a)
		}
		if len(wanted) == count {
			return noContainerError(t.String(), slices.Min(slices.Collect(maps.Keys(images))), names[first:])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(images)) {
		if name != "*" && !slices.Contains(names, name) {
			return noContainerError(targets[0].String(), name, names)
		}
	}
	return e.assign(ctx, wanted)
}

func noContainerError(target, name string, names []string) error {
	const format = "%s has no container %q; choose from: %s"
	return command.Negativef(format, target, name, strings.Join(names, ", "))
}

// containersOf returns an assignment without a value for the image of each container.
func containersOf(o *load.Object) (all []assignment) {
	spec, specPath := object.PodSpec(o.Object)
	if spec == nil {
		return nil
	}
	add := func(list string, containers []corev1.Container) {
		for i := range containers {
			field := append(strings.Split(specPath, "."), list, strconv.Itoa(i), "image")
			all = append(all, assignment{target: targetOf(o), field: field, container: containers[i].Name})
		}
	}
	add("initContainers", spec.InitContainers)
	add("containers", spec.Containers)
	return all
}
