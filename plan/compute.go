package plan

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/admit"
)

// Compute compares everything that a repository declares with a snapshot. Only objects that have a Source and are no
// longer declared are deleted. If anything cannot be applied, the plan is empty, and the problems say why, ordered by
// file and line. An object whose declaration is byte for byte the one in its Source is not compared.
func Compute(desired []Desired, rules Rules, r state.Reader) (Plan, []object.Problem) {
	c := &computation{rules: rules, r: r, desired: desired}
	return c.compute()
}

func (c *computation) compute() (Plan, []object.Problem) {
	if len(c.desired) == 0 {
		// Deleting everything is never inferred from an empty tree: most likely it is the wrong one.
		const message = "nothing is declared, so nothing is changed: this is most likely a mistake; " +
			"check --path and .mainstayignore"
		return Plan{}, []object.Problem{{Message: message}}
	}
	known, live := Known(c.desired, c.r), liveObjects(c.desired, c.r)
	c.plan.Changes = make([]Change, 0, countMissing(live))
	for i := range c.desired {
		c.decide(&c.desired[i], known[i], live[i])
	}
	c.ownNamespaces()
	c.prune()
	c.keepScale()
	c.rollOnConfig()
	c.admit()
	if len(c.problems) > 0 {
		slices.SortStableFunc(c.problems, byPlace)
		return Plan{}, c.problems
	}
	c.order()
	return c.plan, nil
}

// identity identifies a declared object.
type identity struct {
	resource string
	key      state.Key
}

type computation struct {
	rules    Rules
	r        state.Reader
	desired  []Desired
	declared map[identity]bool // index for declares, built on first use
	known    int               // how many of the desired objects have a Source
	plan     Plan
	problems []object.Problem
	// returning is set when going back to declarations that were in force before. They are known to be valid, so
	// updates are not validated: Kubernetes would refuse to change an immutable ConfigMap back, for example.
	returning bool
	admission *admit.Policy             // built on first use: see policy
	resized   map[state.Key]*corev1.Pod // the Pods that the plan resizes, with their new size
}

// decide adds the change that one declared object needs. Its Source and its live object are nil if there is none.
func (c *computation) decide(d *Desired, was *object.Source, live object.Object) {
	key := state.KeyOf(d.Object)
	known := was != nil
	exists := live != nil
	change := Change{
		Action:    Record,
		Kind:      d.Kind,
		Key:       key,
		OldSource: was,
		Before:    live,
	}
	if known {
		c.known++
	}
	if exists && d.NotCompared {
		c.plan.Counts.NotCompared++
		return
	}
	sameText := known && bytes.Equal(was.Spec.Declared, d.Declared)
	if !sameText || was.Spec.Path != d.Path || was.Spec.Line != d.Line {
		change.Source = sourceOf(d, key)
	}
	switch {
	case d.Kind.Singleton && !c.keepsClusterName(d):
		return
	case c.decideJob(d, &change):
	case !exists:
		change.Action, change.After = Create, d.Object
	case !known && madeByController(live):
		c.refuseTakenName(d, metav1.GetControllerOf(live))
		return
	case sameText, live.GetDeletionTimestamp() != nil: // an object that is being deleted is recreated from its Source
	default:
		c.compareAdmitted(d, &change)
		c.resizeInstead(&change)
	}
	c.add(change)
}

// compare merges the declaration into the live object, and sets the change's action to what the result needs.
func (c *computation) compare(d *Desired, change *Change) {
	merged := Merge(c.base(change), d.Object, change.Before).DeepCopyObject().(object.Object)
	if service, ok := merged.(*corev1.Service); ok {
		dropAllocations(service)
	}
	dropAggregatedRules(merged, d.Object)
	c.rules.Default(merged)
	if pod, ok := merged.(*corev1.Pod); ok {
		delete(pod.Annotations, object.ReplaceAnnotation) // Apply sets it again if the Pod must still be replaced
	}
	switch {
	case apiequality.Semantic.DeepEqual(change.Before, merged):
		return
	case podSpecChanged(change.Before, merged):
		change.Action, change.After = Replace, merged
		return
	}
	change.Action, change.After = Update, merged
	if c.returning {
		return
	}
	for _, err := range c.rules.ValidateUpdate(merged, change.Before) {
		c.refuse(d, err)
	}
}

// dropAllocations removes addresses and node ports that the Service's type does not allow, as an API server does. They
// were allocated for its former type. Git never set them, so Merge keeps them, and validation would reject them.
func dropAllocations(service *corev1.Service) {
	switch service.Spec.Type {
	case corev1.ServiceTypeExternalName:
		service.Spec.ClusterIP, service.Spec.ClusterIPs = "", nil
		service.Spec.IPFamilies, service.Spec.IPFamilyPolicy = nil, nil
	case corev1.ServiceTypeClusterIP:
	default:
		return
	}
	for i := range service.Spec.Ports {
		service.Spec.Ports[i].NodePort = 0
	}
}

// base returns the previous declaration with its defaults, nil if there is none.
func (c *computation) base(change *Change) object.Object {
	if change.OldSource == nil {
		return adopted(change.Before)
	}
	base := change.Kind.New()
	if json.Unmarshal(change.OldSource.Spec.Declared, base) != nil {
		return nil // written by another version of Mainstay: treat every declared field as new
	}
	c.rules.Default(base)
	return base
}

// adopted returns the base of an object without a Source. For a Pod that was recovered from its node, that is the whole
// Pod except what the scheduler set: so fields that the repository has dropped in the meantime are removed.
func adopted(live object.Object) object.Object {
	pod, ok := live.(*corev1.Pod)
	if !ok {
		return nil
	}
	base := *pod
	base.Spec.NodeName = ""
	return &base
}

// podSpecChanged reports whether a Pod's spec changes in more than the removal of scheduling gates.
func podSpecChanged(before, after object.Object) bool {
	a, ok := before.(*corev1.Pod)
	return ok && !apiequality.Semantic.DeepEqual(a.Spec, after.(*corev1.Pod).Spec) && !opensGates(before, after)
}

func (c *computation) add(change Change) {
	switch {
	case change.Action == Create:
		c.plan.Counts.Created++
	case change.Action == Update:
		c.plan.Counts.Changed++
	case change.Action == Replace:
		c.plan.Counts.Replaced++
	default:
		c.plan.Counts.Untouched++
		if change.Source == nil {
			return
		}
		if change.moved() {
			c.plan.Counts.Moved++
		}
	}
	c.plan.Changes = append(c.plan.Changes, change)
}

// moved reports whether only the place of a declaration changes.
func (c *Change) moved() bool {
	return c.OldSource != nil && c.Source != nil && bytes.Equal(c.OldSource.Spec.Declared, c.Source.Spec.Declared)
}

// ownNamespaces adds the Namespaces that every cluster has, declared or not.
func (c *computation) ownNamespaces() {
	kind := object.KindFor[*corev1.Namespace]()
	for _, name := range object.OwnNamespaces() {
		key := state.Key{Name: name}
		if _, exists := state.GetKind(c.r, kind, key); exists || c.declares(kind.Resource, key) {
			continue
		}
		namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}
		c.rules.Default(namespace)
		c.plan.Changes = append(c.plan.Changes, Change{
			Action: Create,
			Kind:   kind,
			Key:    key,
			After:  namespace,
		})
	}
}

// prune deletes objects that are no longer declared.
func (c *computation) prune() {
	if c.known == state.Len[*object.Source](c.r) {
		return // every object that was declared before is still declared
	}
	for was := range state.List[*object.Source](c.r, "") {
		kind, key, ok := Declares(was)
		if !ok || c.declares(kind.Resource, key) {
			continue
		}
		if kind.Singleton && !c.returning {
			c.refuseMissingCluster(was)
			continue
		}
		change := Change{
			Action:     Delete,
			Kind:       kind,
			Key:        key,
			OldSource:  was,
			Undeclared: true,
		}
		if live, exists := state.GetKind(c.r, kind, key); exists {
			change.Before = live
		}
		if change.Before != nil && (kind.Singleton || kind.Keep != nil && kind.Keep(change.Before)) {
			c.undeclare(change)
			continue
		}
		if c.handedOver(change.Before) {
			change.Action = Record
			c.plan.Changes = append(c.plan.Changes, change)
			continue
		}
		c.plan.Counts.Deleted++
		c.plan.Changes = append(c.plan.Changes, change)
	}
}

// undeclare removes from an object that stays, such as a Node, everything that the repository set.
func (c *computation) undeclare(change Change) {
	empty := change.Kind.New()
	empty.SetName(change.Key.Name) // a Namespace's default label contains its name
	c.rules.Default(empty)

	merged := Merge(c.base(&change), empty, change.Before)
	change.Action = Record
	if !apiequality.Semantic.DeepEqual(change.Before, merged) {
		change.Action, change.After = Update, merged
		c.plan.Counts.Changed++
	}
	c.plan.Changes = append(c.plan.Changes, change)
}

// order sorts the changes so that Namespaces and owners are written before what belongs to them. Deletions come last,
// in reverse order.
func (c *computation) order() {
	rank := map[string]int{}
	for i, kind := range object.Kinds() {
		rank[kind.Resource] = i
	}
	place := func(ch *Change) int {
		if ch.Action == Delete {
			return 2*len(rank) - rank[ch.Kind.Resource]
		}
		return rank[ch.Kind.Resource]
	}
	slices.SortStableFunc(c.plan.Changes, func(a, b Change) int {
		return cmp.Or(
			cmp.Compare(place(&a), place(&b)),
			cmp.Compare(a.Key.Namespace, b.Key.Namespace),
			cmp.Compare(a.Key.Name, b.Key.Name),
		)
	})
}

// Declares returns the kind and key of the object that a Source describes. It returns false if this version of Mainstay
// does not know the kind.
func Declares(s *object.Source) (object.Kind, state.Key, bool) {
	kind, ok := storedKind(schema.FromAPIVersionAndKind(s.Spec.APIVersion, s.Spec.Kind))
	return kind, state.Key{Namespace: s.Namespace, Name: s.Spec.Name}, ok
}

func sourceKey(kind object.Kind, key state.Key) state.Key {
	return state.Key{Namespace: key.Namespace, Name: object.SourceName(kind, key.Name)}
}

func sourceOf(d *Desired, key state.Key) *object.Source {
	apiVersion, kind := d.Kind.ToAPIVersionAndKind()
	source := &object.Source{Spec: object.SourceSpec{
		APIVersion: apiVersion,
		Kind:       kind,
		Name:       key.Name,
		Path:       d.Path,
		Line:       d.Line,
		Declared:   d.Declared,
	}}
	source.Namespace, source.Name = key.Namespace, object.SourceName(d.Kind, key.Name)
	if job, ok := d.Object.(*batchv1.Job); ok {
		source.SetJob(object.JobHash(job), object.OrderOf(job))
	}
	return source
}
