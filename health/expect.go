package health

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxLines limits the changed lines that are named for one subject.
const maxLines = 3

// Commit is a commit that is being activated.
type Commit struct {
	Before, After state.Reader
	Submodule     string // the commit's repository; "" for the cluster's
	// Edits has each object that the commit creates, changes or deletes, with a function that finds the changed lines.
	Edits map[object.Subject]func() []string
}

// Expect adds to a baseline what a commit affects, and how that worked before. A Comparison checks it later.
// It omits Services and hosts that were already broken, or whose workloads the commit removes.
func Expect(b *object.Baseline, commit Commit, now time.Time) {
	x := newExpecter(commit, now)
	for _, namespace := range x.namespaces() {
		affected := x.addWorkloads(namespace)
		x.addServices(namespace, affected)
	}
	x.addRivalledHosts()
	x.addConnections()
	x.addClaims()
	x.addHosts()
	x.addEncryption()
	x.addUnfinished()
	temporary := tables.TemporaryNamespaces(x.before.view)
	maps.DeleteFunc(x.expected, func(ref Ref, _ object.Expectation) bool { return temporary.Has(ref.Namespace) })

	subjects := slices.SortedFunc(maps.Keys(x.expected), Ref.Compare)
	if len(subjects) > object.MaxBaseline {
		slices.SortStableFunc(subjects, func(a, b Ref) int { return cmp.Compare(x.rank(a), x.rank(b)) })
		b.Unchecked = len(slices.DeleteFunc(subjects[object.MaxBaseline:], isAwaitedAnyway))
		subjects = subjects[:object.MaxBaseline]
		b.Confined = false
	}
	for _, subject := range subjects {
		e := x.expected[subject]
		e.Subject, e.Lines = object.Subject(subject), x.linesOf(subject)
		e.Revision = x.revisionOf(subject)
		e.Uses = slices.DeleteFunc(slices.Clone(e.Uses), func(key string) bool { return x.retired[serviceByKey(key)] })
		b.Expected = append(b.Expected, e)
	}
}

// expecter finds the subjects that a commit affects.
type expecter struct {
	before, after *snapshot
	edits         map[object.Subject]func() []string
	editsByKind   map[string][]Ref
	previous      *object.Revision
	inherited     expectations // those of the previous revision, unless it has converged

	expected expectations
	causes   map[Ref][]Ref // for each subject, the edited objects that affect it
	retired  map[Ref]bool  // the Services whose workloads the commit removes
}

func newExpecter(commit Commit, now time.Time) *expecter {
	x := &expecter{
		before:      newSnapshot(commit.Before, now),
		after:       newSnapshot(commit.After, now),
		edits:       commit.Edits,
		editsByKind: map[string][]Ref{},
		expected:    expectations{},
		causes:      map[Ref][]Ref{},
		retired:     map[Ref]bool{},
	}
	for edit := range commit.Edits {
		x.editsByKind[edit.Kind] = append(x.editsByKind[edit.Kind], Ref(edit))
	}
	for _, refs := range x.editsByKind {
		slices.SortFunc(refs, Ref.Compare)
	}
	x.previous = tables.RevisionIn(commit.Before, commit.Submodule)
	x.inherited = expectationsOf(commit.Before, x.previous, nil)
	if x.previous.Spec.Submodule != commit.Submodule { // the commit takes only its own project over
		isOutside := func(ref Ref, _ object.Expectation) bool { return ref.Namespace != commit.Submodule }
		maps.DeleteFunc(x.inherited, isOutside)
	}
	return x
}

// namespaces returns the namespaces that have edits.
func (x *expecter) namespaces() []string {
	names := sets.New[string]()
	for edit := range x.edits {
		names.Insert(edit.Namespace)
	}
	return sets.List(names.Delete(""))
}

func (x *expecter) isEdited(obj Ref) bool { return x.edits[object.Subject(obj)] != nil }

// edited returns those of the objects that the commit edits.
func (x *expecter) edited(objects ...Ref) []Ref {
	return slices.DeleteFunc(objects, func(ref Ref) bool { return !x.isEdited(ref) })
}

// editsIn returns the edited objects of a kind in a namespace.
func (x *expecter) editsIn(kind, namespace string) []Ref {
	all := x.editsByKind[kind]
	first := sort.Search(len(all), func(i int) bool { return all[i].Namespace >= namespace })
	end := sort.Search(len(all), func(i int) bool { return all[i].Namespace > namespace })
	return all[first:end]
}

// editedPolicies returns as many of the edited NetworkPolicies of a namespace as a message can name.
func (x *expecter) editedPolicies(namespace string) []Ref {
	policies := x.editsIn(kindPolicy, namespace)
	return policies[:min(len(policies), maxLines)]
}

// add records a subject. If an earlier commit has affected it too, what counts is how it worked before that one.
func (x *expecter) add(subject Ref, e object.Expectation, causes []Ref) {
	if earlier, ok := x.inherited[subject]; ok {
		e = earlier
	}
	if _, ok := x.expected[subject]; !ok {
		x.expected[subject] = e
	}
	x.causes[subject] = append(x.causes[subject], causes...)
}

// worked reports whether a subject existed and was not failing, before this commit or before an unfinished one.
func (x *expecter) worked(subject Ref) bool {
	if _, isInherited := x.inherited[subject]; isInherited {
		return true
	}
	existed := objectOf(x.before.view, subject) != nil
	return existed && (x.before.works(subject) || !x.before.checkOf(subject).State.IsFailing())
}

// addWorkloads adds the workloads of a namespace whose spec, configuration or data changes. It returns an index of
// their old and new templates, which includes the workloads that the commit deletes.
func (x *expecter) addWorkloads(namespace string) templateIndex {
	affected := templateIndex{}
	restored := x.restoredClaims(namespace)
	for _, subject := range x.mayAffectWorkloads(namespace, len(restored) > 0) {
		obj := objectOf(x.after.view, subject)
		causes := append(x.edited(append(configurationOf(obj), subject)...), restored[subject]...)
		if len(causes) == 0 {
			continue
		}
		for _, version := range []object.Object{objectOf(x.before.view, subject), obj} {
			if version != nil {
				affected.add(version)
			}
		}
		if obj != nil && subject.Kind == kindJob { // only for its lines
			x.add(subject, object.Expectation{New: true}, causes)
		}
		if obj == nil || !isLongRunning(subject) {
			continue
		}
		e := object.Expectation{New: !x.worked(subject)}
		for _, pod := range readyPodsOf(x.before.inputs, subject, nil) {
			if opened := openedPorts(pod); len(opened) > len(e.Opened) {
				e.Opened = opened
			}
			e.StartSeconds = max(e.StartSeconds, int(WorkingSince(pod).Sub(lastStart(pod)).Seconds()))
		}
		x.add(subject, e, causes)
	}
	return affected
}

// restoredClaims returns the claims of a namespace that the commit restores, by the workloads that use them.
func (x *expecter) restoredClaims(namespace string) map[Ref][]Ref {
	restored := map[Ref][]Ref{}
	for _, claim := range x.editsIn(kindClaim, namespace) {
		key := state.Key{Namespace: namespace, Name: claim.Name}
		if task := tables.Transfer(x.after.view, key); task == nil || task.Spec.Type != object.TaskRestore {
			continue
		}
		for pod := range state.ListBy(x.before.view, tables.PodsByClaim, key.String()) {
			user := RefOf(pod)
			if _, top := tables.Owners(x.before.view, pod); top != nil {
				user = RefOf(top)
			}
			restored[user] = append(restored[user], claim)
		}
	}
	return restored
}

// mayAffectWorkloads returns the edited workloads and Pods of a namespace. If a ConfigMap, a Secret or a claim's data
// changes, it returns the others too.
func (x *expecter) mayAffectWorkloads(namespace string, hasRestores bool) []Ref {
	workloads := slices.Clone(x.editsIn(kindPod, namespace))
	for _, kind := range object.Workloads() {
		workloads = append(workloads, x.editsIn(kind.Kind, namespace)...)
	}
	if !hasRestores && len(x.editsIn(kindConfigMap, namespace)) == 0 && len(x.editsIn(kindSecret, namespace)) == 0 {
		return workloads
	}
	for obj := range workloadsIn(x.after.view, namespace) {
		if subject := RefOf(obj); !x.isEdited(subject) {
			workloads = append(workloads, subject)
		}
	}
	return workloads
}

// configurationOf returns the ConfigMaps and Secrets that a workload refers to. workload may be nil.
func configurationOf(workload object.Object) (refs []Ref) {
	if workload == nil {
		return nil
	}
	spec, _ := object.PodSpec(workload)
	for ref := range podspec.References(spec) {
		refs = append(refs, Ref{Kind: ref.Kind, Namespace: workload.GetNamespace(), Name: ref.Name})
	}
	return refs
}

// addServices adds the Services of a namespace that change, or whose workloads or NetworkPolicies do.
func (x *expecter) addServices(namespace string, affected templateIndex) {
	exists := func(ref Ref) bool { return objectOf(x.after.view, ref) != nil }
	policies := x.editedPolicies(namespace)
	for old := range state.List[*corev1.Service](x.before.view, namespace) {
		subject := Ref{Kind: kindService, Namespace: namespace, Name: old.Name}
		if !x.isEdited(subject) && len(policies) == 0 && len(affected.selectedBy(old)) == 0 {
			continue
		}
		svc, ok := objectOf(x.after.view, subject).(*corev1.Service)
		if !ok { // It was only renamed if its workloads stay, and then its clients must follow.
			x.retired[subject] = !slices.ContainsFunc(selectedWorkloads(x.before.inputs, old), exists)
			x.causes[subject] = x.edited(subject)
			continue
		}
		workloads := append(selectedWorkloads(x.before.inputs, old), selectedWorkloads(x.after.inputs, svc)...)
		isAbandoned := len(workloads) > 0 && !slices.ContainsFunc(workloads, exists)
		if isAbandoned && maps.Equal(old.Spec.Selector, svc.Spec.Selector) {
			x.retired[subject] = true
			continue
		}
		causes := x.edited(subject)
		for _, workload := range workloads {
			causes = append(causes, x.causes[workload]...)
		}
		causes = append(causes, policies...)
		if len(causes) > 0 && x.worked(subject) {
			ports := provenPorts(old, backendsOf(x.before.inputs, old))
			x.add(subject, object.Expectation{Ports: ports, Exposed: isExposed(old)}, causes)
		}
	}
}

// provenPorts is like servedPorts, but does not take the word of a Pod whose sockets are unknown.
func provenPorts(svc *corev1.Service, pods []*corev1.Pod) []int32 {
	return servedPorts(svc, slices.DeleteFunc(pods, func(pod *corev1.Pod) bool {
		_, _, known := listening.Of(pod)
		return !known
	}))
}

func (x *expecter) addClaims() {
	for _, claim := range x.editsByKind[kindClaim] {
		if x.worked(claim) {
			x.add(claim, object.Expectation{}, []Ref{claim})
		}
	}
}

// addHosts adds the Services that get new routes, and the hosts that lose their routers or their certificates.
func (x *expecter) addHosts() {
	hasEdits := func(kind string) bool { return len(x.editsByKind[kind]) > 0 }
	if !slices.ContainsFunc(append([]string{kindSecret, kindCluster, kindNode}, routeKinds...), hasEdits) {
		return
	}
	x.before.loadRoutes()
	x.after.loadRoutes()
	settings := slices.Concat(x.editsByKind[kindCluster], x.editsByKind["Gateway"], x.editsByKind[kindNode])
	settings = settings[:min(len(settings), maxLines)]
	for _, host := range slices.SortedFunc(maps.Keys(x.after.routes), Ref.Compare) {
		r, old := x.after.routes[host], cmp.Or(x.before.routes[host], &route{})
		causes := x.edited(Ref{Kind: host.Kind, Namespace: host.Namespace, Name: host.Name})
		for _, b := range r.backends {
			if !slices.Contains(old.backends, b) {
				x.add(b.service, object.Expectation{New: true}, append(x.edited(b.service), causes...))
			}
		}
		causes = append(causes, settings...)
		if len(causes) > 0 && len(old.backends) > 0 {
			x.addIfBroken(host, causes)
		}
		for _, secret := range r.certificates {
			causes = append(x.edited(Ref{Kind: kindSecret, Namespace: secret.Namespace, Name: secret.Name}), causes...)
		}
		if len(causes) > 0 && len(old.certificates) > 0 {
			x.addIfBroken(certificateOf(host), causes)
		}
	}
}

// addIfBroken adds a subject that stops working the moment that the commit is applied, and through no other subject.
func (x *expecter) addIfBroken(subject Ref, causes []Ref) {
	_, isInherited := x.inherited[subject]
	isBroken := !x.after.works(subject) && x.after.rootOf(subject).Subject == subject
	if isBroken && (isInherited || x.before.works(subject)) {
		x.add(subject, object.Expectation{}, causes)
	}
}

// addUnfinished adds what the previous revision still waits for. Once that has failed, its Services and hosts count as
// already broken, so that a later commit can converge without them.
func (x *expecter) addUnfinished() {
	for subject := range x.inherited {
		isUndecided := x.previous.Status.Phase == object.RevisionActive && !x.retired[subject]
		if isUndecided || isLongRunning(subject) {
			x.add(subject, object.Expectation{}, nil)
		}
	}
}

// isAwaitedAnyway reports whether a revision waits for a subject even if its baseline lacks it.
func isAwaitedAnyway(subject Ref) bool { return isLongRunning(subject) || subject.Kind == kindJob }

// rank orders subjects by how much they need a place in a baseline.
func (x *expecter) rank(subject Ref) int {
	switch {
	case isAwaitedAnyway(subject):
		return 3
	case x.after.checkOf(subject).State.IsFailing():
		return 0
	case x.isEdited(subject) || x.after.hasRoute(subject):
		return 1
	}
	return 2
}

// revisionOf returns the earlier revision that has changed a subject, or "" if this commit does.
func (x *expecter) revisionOf(subject Ref) string {
	earlier, isInherited := x.inherited[subject]
	if !isInherited || len(x.causes[subject]) > 0 {
		return ""
	}
	return cmp.Or(earlier.Revision, x.previous.Name)
}

func (x *expecter) linesOf(subject Ref) (lines []string) {
	for _, cause := range x.causes[subject] {
		if len(lines) < maxLines {
			lines = lists.AppendNew(lines, x.edits[object.Subject(cause)]()...)
		}
	}
	lines = lists.AppendNew(lines, x.inherited[subject].Lines...)
	return lines[:min(len(lines), maxLines)]
}
