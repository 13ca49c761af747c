package podcontrol

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// HeldReason says what a declared workload's new Pods wait for, such as "waits for Job migrate to succeed". It returns
// "" if they may start. A controller that calls it needs OrderTriggers.
func HeldReason(r state.Reader, workload object.Object) string {
	s := &waitSearch{Reader: r, waiter: tables.IDOf(workload)}
	if why := s.inNamespace(workload); why != "" {
		return why
	}
	why := s.before(func(source *object.Source) bool { return source.Run() == "" })
	if why == "" {
		why = s.after(s.waiter)
	}
	if why == "" {
		why = s.inApplication()
	}
	if why == "" || isRollingBack(r) || hasStarted(r, workload) {
		return ""
	}
	return why
}

// waitSearch looks for an unfinished workload that another one must wait for. Its methods return the message for the
// first one that they find, or "".
type waitSearch struct {
	state.Reader
	waiter tables.WorkloadID

	searched map[tables.WorkloadID]bool // the workloads whose dependencies have been searched

	// These make the search visit each application once.
	started, finished map[*object.Inventory]bool
	stages            map[string]object.Stage // by parent: the stage before which everything has been searched
}

// before searches the workloads that name the waiter in their BeforeAnnotation, and for which match returns true.
func (s *waitSearch) before(match func(*object.Source) bool) string {
	key := s.waiter.Key.Namespace + "/" + s.waiter.Kind + "/" + s.waiter.Key.Name
	for source := range state.ListBy(s, tables.OrderedSources, key) {
		if why := s.awaitSource(source); why != "" && match(source) {
			return why
		}
	}
	return ""
}

// inNamespace searches the Jobs that name a workload, and the hooks and waves that belong to no application.
func (s *waitSearch) inNamespace(workload object.Object) string {
	if why := s.before(func(source *object.Source) bool { return source.Run() != "" }); why != "" {
		return why
	}
	order := object.OrderOf(workload)
	sources := state.ListBy(s, tables.OrderedSources, workload.GetNamespace())
	if order.Staged {
		sources = state.List[*object.Source](s, workload.GetNamespace())
	}
	for source := range sources {
		why := s.awaitEarlier(source, order)
		if why != "" && s.isOrderedByNamespace(declaredBy(source)) {
			if !Declared(s, workload) || !s.isOrderedByNamespace(s.waiter) {
				return ""
			}
			return why
		}
	}
	return ""
}

// awaitEarlier is like awaitSource if hooks and waves put the declared object before a workload with the given order.
// It waits until a workload is available now, because a later hook usually calls it.
func (s *waitSearch) awaitEarlier(source *object.Source, order object.Order) string {
	if source.Run() != "" {
		if !source.Order().Precedes(order) {
			return ""
		}
		return s.awaitSource(source)
	}
	if !slices.Contains(object.OrderedKinds(), source.Spec.Kind) {
		return ""
	}
	id := declaredBy(source)
	earlier, rollout := s.rolloutOf(id)
	if earlier == nil || !object.OrderOf(earlier).Precedes(order) || rollout.Done {
		return ""
	}
	return id.WaitsFor(s.waiter.Key.Namespace) + " to roll out"
}

// isOrderedByNamespace reports whether a workload belongs to no application, and is not the hook of a release.
func (s *waitSearch) isOrderedByNamespace(id tables.WorkloadID) bool {
	inventory := tables.InventoryOf(s, id)
	return inventory == nil || inventory.Spec.Kind == object.ChartKind && !memberOf(inventory.Spec.Workloads, id).Hook
}

func declaredBy(source *object.Source) tables.WorkloadID {
	key := state.Key{Namespace: source.Namespace, Name: source.Spec.Name}
	return tables.WorkloadID{Kind: source.Spec.Kind, Key: key}
}

// awaitSource returns the message for waiting for a declared workload, or "" if it has succeeded or rolled out.
func (s *waitSearch) awaitSource(source *object.Source) string {
	if source.Run() == "" {
		return s.awaitRollout(declaredBy(source))
	}
	switch result := tables.ResultOf(s, source); {
	case result == nil:
		return declaredBy(source).WaitsFor(s.waiter.Key.Namespace) + " to succeed"
	case !result.Succeeded():
		return declaredBy(source).WaitsFor(s.waiter.Key.Namespace) + ", which has failed"
	}
	return ""
}

// awaitRollout is awaitSource for other kinds than Job. Pods that fail after a rollout make nobody wait.
func (s *waitSearch) awaitRollout(id tables.WorkloadID) string {
	if workload, rollout := s.rolloutOf(id); workload == nil || rollout.Done && !rollout.Held || rollout.Completed {
		return ""
	}
	return id.WaitsFor(s.waiter.Key.Namespace) + " to roll out"
}

// rolloutOf returns a workload and its progress. The workload is nil if it does not exist.
func (s *waitSearch) rolloutOf(id tables.WorkloadID) (object.Object, object.Rollout) {
	kind := workloadKinds[id.Kind]
	if kind.Workload == nil {
		return nil, object.Rollout{}
	}
	workload, ok := state.GetKind(s, kind, id.Key)
	if !ok {
		return nil, object.Rollout{}
	}
	return workload, kind.Workload.Rollout(workload)
}

// workloadKinds maps the names of the workload kinds to the kinds. It never changes.
var workloadKinds = func() map[string]object.Kind {
	kinds := map[string]object.Kind{}
	for _, kind := range object.Workloads() {
		kinds[kind.Kind] = kind
	}
	return kinds
}()

// isRollingBack reports whether the cluster is returning to its last good revision.
func isRollingBack(r state.Reader) bool {
	cluster := tables.Cluster(r)
	if cluster == nil {
		return false
	}
	active, ok := state.Get[*object.Revision](r, state.Key{Name: cluster.Status.Revision})
	return ok && active.Status.Fallback == active.Name && active.Status.Phase != object.RevisionConverged
}

// newestTemplateMatcher returns a function that reports whether a Pod has the workload's newest template.
func newestTemplateMatcher(workload object.Object) func(*corev1.Pod) bool {
	hash := TemplateHash(object.KindOf(workload).Workload.Template(workload), nil)
	return func(pod *corev1.Pod) bool {
		switch workload.(type) {
		case *appsv1.Deployment:
			return pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey] == hash
		case *appsv1.StatefulSet, *appsv1.DaemonSet:
			return object.PodRevisionHash(pod) == hash
		}
		return workload.GetGeneration() <= 1 // its Pods have no hash, but it has had only one template
	}
}

// hasStarted reports whether a Pod already has the workload's newest template: the rollout has begun, or a rebuilt
// cluster has found the Pod on a node.
func hasStarted(r state.Reader, workload object.Object) bool {
	isNewest := newestTemplateMatcher(workload)
	for pod := range tables.PodsOf(r, workload) {
		if isNewest(pod) {
			return true
		}
	}
	for pod := range state.ListBy(r, tables.OrphanPods, workload.GetNamespace()) {
		if isNewest(pod) && belongsTo(r, workload, pod) {
			return true
		}
	}
	return false
}

// OrderTriggers returns the triggers that add the held workloads of type T that may be able to continue. The status of
// a held workload names one workload that it waits for, and only that workload wakes it.
func OrderTriggers[T object.Object]() []engine.Trigger {
	addHeld := func(r state.Reader, awaited string, add func(state.Key)) {
		for workload := range state.ListBy(r, tables.HeldWorkloads[T](), awaited) {
			add(state.KeyOf(workload))
		}
	}
	triggers := []engine.Trigger{
		// A commit may have changed the order.
		engine.Any[*object.Source](func(r state.Reader, add func(state.Key)) { addHeld(r, "", add) }),
		engine.EachMany(func(r state.Reader, result *object.JobResult, add func(state.Key)) {
			job := tables.WorkloadID{Kind: "Job", Key: state.Key{Namespace: result.Namespace, Name: result.Spec.Job}}
			addHeld(r, job.String(), add)
		}),
		// A workload's status does not change when a container starts.
		engine.EachMany(func(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
			for range state.ListBy(r, tables.HeldWorkloads[T](), "") {
				if _, top := tables.Owners(r, pod); top != nil && containersStarted(pod) {
					addHeld(r, tables.IDOf(top).String(), add)
				}
				return
			}
		}),
	}
	for _, kind := range object.OrderedKinds() {
		wake := func(r state.Reader, changed object.Object, add func(state.Key)) {
			addHeld(r, tables.IDOf(changed).String(), add)
			if _, isT := changed.(T); !isT {
				return
			}
			if _, held := tables.Awaited(changed); held {
				add(state.KeyOf(changed)) // What it waits for may have finished before its status was written.
			}
		}
		triggers = append(triggers, engine.EachKind(workloadKinds[kind], wake))
	}
	return triggers
}
