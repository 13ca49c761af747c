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
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
	"github.com/mainstay-cluster/mainstay/internal/object/release"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/plan/kindrules"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Compute compares everything that a repository declares with a snapshot. An object is deleted only if it has a Source
// and is no longer declared. If anything cannot be applied, the plan is empty, and the problems say why, ordered by
// file and line. An object is not compared if its declaration is byte-identical to the declaration recorded in its
// Source.
func Compute(desired []Desired, rules Rules, r state.Reader) (Plan, []object.Problem) {
	return ComputeIn(object.Scope{}, desired, rules, r)
}

// ComputeIn is like Compute, but leaves the objects outside a scope as they are, whether or not they are desired.
func ComputeIn(scope object.Scope, desired []Desired, rules Rules, r state.Reader) (Plan, []object.Problem) {
	c := &planner{rules: rules, reader: r, desired: desired, plan: Plan{scope: scope}}
	return c.compute()
}

func (c *planner) compute() (Plan, []object.Problem) {
	if len(c.desired) == 0 && !c.isTemporary && hasExistingState(c.reader) {
		// An empty tree is most likely a mistake, so it is never taken as a request to delete everything.
		const message = "nothing is declared, which is most likely a mistake, so the cluster is left unchanged: " +
			"check --path and .mainstayignore"
		return Plan{}, []object.Problem{{Message: message, Code: object.CodeNoObjects}}
	}
	sources, live := SourcesOf(c.desired, c.reader), liveObjects(c.desired, c.reader)
	c.plan.Changes = make([]Change, 0, countMissing(live))
	for i := range c.desired {
		if d := &c.desired[i]; c.plan.scope.Covers(d.namespace()) {
			c.planObject(d, sources[i], live[i])
		} else {
			c.addChange(Change{Action: Record, Kind: d.Kind})
		}
	}
	c.checkScope()
	c.addBuiltinNamespaces()
	c.prune()
	c.preserveAutoscaledReplicas()
	c.rollOnConfig()
	c.rollOnImmutableFields()
	c.rerunOnNewVolumes()
	c.rollDependents()
	c.admit()
	if len(c.problems) > 0 {
		slices.SortStableFunc(c.problems, compareByLocation)
		return Plan{}, c.problems
	}
	c.sortChanges()
	c.countChanges()
	c.plan.desired = c.desired
	return c.plan, nil
}

// hasExistingState reports whether a cluster has declared objects, or objects that nodes have reported after a rebuild.
func hasExistingState(r state.Reader) bool {
	return countActiveSources(r)+state.Len[*corev1.Pod](r)+state.Len[*corev1.PersistentVolume](r) > 0
}

// objectID identifies a declared object.
type objectID struct {
	resource string
	key      state.Key
}

type planner struct {
	rules         Rules
	reader        state.Reader
	desired       []Desired
	declared      map[objectID]bool // index for isDeclared, built on first use
	numWithSource int               // how many of the desired objects have a Source
	plan          Plan
	problems      []object.Problem
	// isRollback is set when restoring previously active declarations. They are known to be valid, so
	// updates are not validated: Kubernetes would reject reverting an immutable ConfigMap, for example.
	isRollback  bool
	isTemporary bool
	admission   *admission.Policy         // built on first use: see admissionPolicy
	inventories []*object.Inventory       // the desired ones, found on first use
	resized     map[state.Key]*corev1.Pod // the Pods that the plan resizes, with their new size
}

// planObject adds the change that one declared object needs. source and live are nil if they do not exist.
func (c *planner) planObject(d *Desired, source *object.Source, live object.Object) {
	if live != nil && isReplaceable(live) {
		live = nil // it counts as deleted, so it is created again: see createObject
	}
	key := state.KeyOf(d.Object)
	hasSource := source != nil
	exists := live != nil
	change := Change{
		Action:    Record,
		Kind:      d.Kind,
		Key:       key,
		OldSource: source,
		Before:    live,
		desired:   d,
	}
	if hasSource {
		c.numWithSource++
	}
	if exists && d.NotCompared {
		c.plan.Counts.NotCompared++
		return
	}
	unchanged := hasSource && bytes.Equal(source.Spec.Declared, d.Declared)
	keys := d.Keys
	if keys != "" && tables.Level(c.reader) < object.ComposeKeysLevel {
		keys = ""
	}
	isRecorded := unchanged && source.Spec.Keys == keys && source.Annotations[encryptedAnnotation] == d.annotation()
	isRecorded = isRecorded && hasReadable(object.OrderRecord, source) && protectionOf(source) == d.Protection
	if !isRecorded || source.Spec.Path != d.Path || source.Spec.Line != d.Line {
		change.Source = sourceOf(d, key)
		change.Source.Spec.Keys = keys
	}
	switch {
	case c.planCluster(d, &change):
	case c.planJob(d, &change):
	case !exists:
		change.Action, change.After = Create, d.Object
	case !hasSource && createdByController(live):
		c.rejectNameConflict(d, metav1.GetControllerOf(live))
		return
	case isInventory(d.Kind) && !hasReadable(release.EventsRecord, live):
		replaceInventory(d, &change)
	case unchanged, live.GetDeletionTimestamp() != nil: // an object that is being deleted is recreated from its Source
	case isInventory(d.Kind):
		replaceInventory(d, &change)
	case d.isIncomparable:
		c.replaceWithoutComparing(d, &change)
	default:
		c.mergeIgnoringAdmission(d, &change)
		c.preferInPlaceUpdate(&change)
	}
	c.addChange(change)
}

// mergeDeclaration merges the declaration into the live object, and sets the change's action based on the result.
func (c *planner) mergeDeclaration(d *Desired, change *Change) {
	merged := c.merged(d.Object, change)
	switch {
	case apiequality.Semantic.DeepEqual(change.Before, merged):
		return
	case podSpecChanged(change.Before, merged), kindrules.AnnotationsNeedNewPod(change.Before, merged):
		change.Action, change.After = Replace, merged
		return
	}
	change.Action, change.After = Update, merged
	if !c.isRollback {
		c.validateUpdate(d, change)
	}
}

// merged returns the live object of a change with a declaration merged into it.
func (c *planner) merged(declared object.Object, change *Change) object.Object {
	merged := fielddiff.Merge(c.mergeBase(change), declared, change.Before).DeepCopyObject().(object.Object)
	if service, ok := merged.(*corev1.Service); ok {
		kindrules.DropAllocations(service, declared.(*corev1.Service))
	}
	kindrules.DropAggregatedRules(merged, declared)
	kindrules.PreserveClaimBinding(c.reader, merged, change.Before)
	if c.isRollback {
		copyRanges(merged, change.Before) // the nodes may have refused the earlier ones
	}
	c.rules.Default(merged)
	if pod, ok := merged.(*corev1.Pod); ok {
		delete(pod.Annotations, object.ReplaceAnnotation) // Apply sets it again if the Pod must still be replaced
		delete(pod.Annotations, podspec.NewImagesRecord.Key)
	}
	return merged
}

// validateUpdate adds the problems of an update. A placeholder causes none, because its value may be the old one.
func (c *planner) validateUpdate(d *Desired, change *Change) {
	after := change.After
	var placeholders []object.EncryptedField
	errs := c.rules.ValidateUpdate(after, updateBase(c.reader, change))
	if d.withOldValues != nil {
		change.mayBeRejected = slices.ContainsFunc(errs, func(err *field.Error) bool {
			return err.Type == field.ErrorTypeForbidden
		})
		after, placeholders = c.merged(d.withOldValues, change), d.Encrypted
		errs = withoutPlaceholderErrors(c.rules.ValidateUpdate(after, change.Before), placeholders)
	}
	if len(errs) == 0 {
		return
	}
	own := withoutPlaceholderErrors(c.rules.ValidateUpdate(after, after), placeholders)
	if len(own) > 0 {
		errs = own
	} else if c.planReplacement(d, change, after) {
		return
	}
	for _, err := range errs {
		if before, after := change.encryption(); before != nil || after != nil {
			err.BadValue = field.OmitValueType{}
		}
		c.rejectUpdate(d, change, err)
	}
}

// mergeBase returns the base of the three-way merge: the previous declaration with its defaults, or nil if there is
// none.
func (c *planner) mergeBase(change *Change) object.Object {
	if change.OldSource == nil || awaitsReplacement(change.Before) {
		return adoptedBase(change.Before)
	}
	base := change.Kind.New()
	if json.Unmarshal(change.OldSource.Spec.Declared, base) != nil {
		return nil // written by another version of Mainstay: treat every declared field as new
	}
	c.rules.Default(base)
	return base
}

// awaitsReplacement reports whether an object is a Pod that is still waiting to be replaced after an earlier commit.
func awaitsReplacement(live object.Object) bool {
	pod, ok := live.(*corev1.Pod)
	if !ok {
		return false
	}
	_, replaced := object.ReplacementImages(pod)
	return replaced
}

// adoptedBase returns the merge base for an object without a Source. For a Pod that was recovered from its node, the
// base is the whole Pod except spec.nodeName. The merge then removes any fields that the repository no longer declares.
// For other kinds, the base is nil.
func adoptedBase(live object.Object) object.Object {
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
	return ok && !apiequality.Semantic.DeepEqual(a.Spec, after.(*corev1.Pod).Spec) &&
		!kindrules.OnlyRemovesGates(before, after)
}

// addChange adds the change of a declared object, if it writes anything. countChanges counts it.
func (c *planner) addChange(change Change) {
	if !isInventory(change.Kind) {
		c.plan.Counts.Untouched++
	}
	if change.Action != Record || change.Source != nil {
		c.plan.Changes = append(c.plan.Changes, change)
	}
}

// countChanges completes the counts, in which addChange has taken every object for untouched.
func (c *planner) countChanges() {
	counts, byAction := &c.plan.Counts, map[Action]int{}
	for i := range c.plan.Changes {
		switch change := &c.plan.Changes[i]; {
		case change.isDescribed():
			byAction[change.Action]++
			if !change.Undeclared {
				counts.Untouched--
			}
		case change.isMove() && !isInventory(change.Kind):
			counts.Moved++
		}
	}
	counts.Created, counts.Changed = byAction[Create], byAction[Update]
	counts.Replaced, counts.Deleted = byAction[Replace], byAction[Delete]
}

// isMove reports whether only the location of a declaration changes.
func (c *Change) isMove() bool {
	if c.OldSource == nil || c.Source == nil {
		return false
	}
	old, current := &c.OldSource.Spec, &c.Source.Spec
	if c.desired != nil && c.desired.ComposeKey != nil && old.Path == current.Path {
		return false // any new line of a Compose file shifts all services below it
	}
	return bytes.Equal(old.Declared, current.Declared) && (old.Path != current.Path || old.Line != current.Line)
}

// addBuiltinNamespaces adds the Namespaces that every cluster has, declared or not.
func (c *planner) addBuiltinNamespaces() {
	kind := object.KindFor[*corev1.Namespace]()
	for _, name := range object.BuiltInNamespaces() {
		key := state.Key{Name: name}
		if _, exists := state.GetKind(c.reader, kind, key); exists || c.isDeclared(kind.Resource, key) {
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

// sortChanges sorts the changes so that Namespaces and owners are written before their contents and dependents.
// Deletions come last, in reverse order.
func (c *planner) sortChanges() {
	rank := map[string]int{}
	for i, kind := range object.Kinds() {
		rank[kind.Resource] = i
	}
	position := func(ch *Change) int {
		if ch.Action == Delete {
			return 2*len(rank) - rank[ch.Kind.Resource]
		}
		return rank[ch.Kind.Resource]
	}
	slices.SortStableFunc(c.plan.Changes, func(a, b Change) int {
		return cmp.Or(
			cmp.Compare(position(&a), position(&b)),
			cmp.Compare(a.Key.Namespace, b.Key.Namespace),
			cmp.Compare(a.Key.Name, b.Key.Name),
		)
	})
}

// DeclaredObject returns the kind and key of the object that a Source describes. It returns false if this version of
// Mainstay does not know the kind.
func DeclaredObject(s *object.Source) (object.Kind, state.Key, bool) {
	kind, ok := storedKind(schema.FromAPIVersionAndKind(s.Spec.APIVersion, s.Spec.Kind))
	return kind, state.Key{Namespace: s.Namespace, Name: s.Spec.Name}, ok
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
	} else if d.Kind.Workload != nil {
		source.SetOrder(object.OrderOf(d.Object))
	}
	setEncrypted(source, d.annotation())
	source.SetProtection(d.Protection)
	return source
}

// hasReadable reports whether a record is missing or intact. Any commit writes a damaged one again (P16).
func hasReadable[T any](r *record.Annotation[T], obj object.Object) bool {
	_, err := r.Get(obj)
	return err == nil
}
