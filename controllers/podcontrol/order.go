package podcontrol

import (
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// HeldReason says what a declared workload's new Pods wait for, such as "waits for Job migrate to succeed". It returns
// "" if they may start. A controller that calls it needs OrderTriggers.
func HeldReason(r state.Reader, workload object.Object) string {
	name := object.KindOf(workload).Kind + "/" + workload.GetName()
	for source := range state.ListBy(r, tables.OrderedSources, workload.GetNamespace()+"/"+name) {
		if why := jobWaitMessage(r, source); why != "" {
			return why
		}
	}
	order := object.OrderOf(workload)
	for source := range state.ListBy(r, tables.OrderedSources, workload.GetNamespace()) {
		if why := jobWaitMessage(r, source); why != "" && source.Order().Precedes(order) && Declared(r, workload) {
			return why
		}
	}
	if !order.Staged || !Declared(r, workload) {
		return ""
	}
	for source := range state.List[*object.Source](r, workload.GetNamespace()) {
		if why := workloadWaitMessage(r, source, order); why != "" {
			return why
		}
	}
	return ""
}

// jobWaitMessage returns the message for waiting for a declared Job, or "" if the Job has succeeded.
func jobWaitMessage(r state.Reader, source *object.Source) string {
	switch result := tables.ResultOf(r, source); {
	case result == nil:
		return "waits for Job " + source.Spec.Name + " to succeed"
	case !result.Succeeded():
		return "waits for Job " + source.Spec.Name + ", which has failed"
	}
	return ""
}

// workloadWaitMessage returns the message for waiting for the workload that a Source declares. It returns "" if that
// workload has rolled out, or does not come before a Job with the given order.
func workloadWaitMessage(r state.Reader, source *object.Source, order object.Order) string {
	if source.Run() != "" {
		if !source.Order().Precedes(order) {
			return ""
		}
		return jobWaitMessage(r, source)
	}
	if !slices.Contains(object.OrderedKinds(), source.Spec.Kind) {
		return ""
	}
	kind, _ := object.ByGVK(schema.FromAPIVersionAndKind(source.Spec.APIVersion, source.Spec.Kind))
	earlier, ok := state.GetKind(r, kind, state.Key{Namespace: source.Namespace, Name: source.Spec.Name})
	if !ok || !object.OrderOf(earlier).Precedes(order) || kind.Workload.Rollout(earlier).Done {
		return ""
	}
	return "waits for " + kind.Kind + " " + source.Spec.Name + " to roll out"
}

// OrderTriggers returns the triggers that add the workloads of type T whose hold may have changed.
func OrderTriggers[T object.Object]() []engine.Trigger {
	kind := object.KindFor[T]()
	triggers := []engine.Trigger{
		engine.EachMany(func(r state.Reader, source *object.Source, add func(state.Key)) {
			addDependents(r, source, kind, add)
		}),
		engine.EachMany(func(r state.Reader, result *object.JobResult, add func(state.Key)) {
			job := state.Key{Namespace: result.Namespace, Name: result.Spec.Job}
			if source := tables.JobSource(r, job); source != nil {
				addDependents(r, source, kind, add)
			}
		}),
	}
	if kind.Kind != object.KindFor[*batchv1.Job]().Kind {
		return triggers
	}
	triggers = append(triggers, engine.EachMany(addStagedJobs[*object.JobResult]))
	triggers = append(triggers, engine.EachMany(addStagedJobs[*object.Source]))
	for _, earlier := range object.Workloads() {
		if earlier.Kind != kind.Kind {
			triggers = append(triggers, engine.EachKind(earlier, addStagedJobs[object.Object]))
		}
	}
	return triggers
}

// addDependents adds the workloads of one kind that may wait for the Job that a Source declares.
func addDependents(r state.Reader, source *object.Source, kind object.Kind, add func(state.Key)) {
	order := source.Order()
	for _, target := range order.Before {
		if name, ok := strings.CutPrefix(target, kind.Kind+"/"); ok {
			add(state.Key{Namespace: source.Namespace, Name: name})
		}
	}
	if !order.Staged {
		return
	}
	for workload := range state.ListKind(r, kind, source.Namespace) {
		add(state.KeyOf(workload))
	}
}

// addStagedJobs adds the unfinished Jobs with a hook or a sync wave in the namespace of an object.
func addStagedJobs[T object.Object](r state.Reader, changed T, add func(state.Key)) {
	for source := range state.ListBy(r, tables.OrderedSources, changed.GetNamespace()) {
		if tables.ResultOf(r, source) == nil {
			add(state.Key{Namespace: source.Namespace, Name: source.Spec.Name})
		}
	}
}
