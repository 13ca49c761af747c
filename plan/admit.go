package plan

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// mergeIgnoringAdmission is like mergeDeclaration, but ignores what admission has added to a Pod: the repository never
// declared those fields, so they must not count as a change. The same goes for debug containers.
func (c *planner) mergeIgnoringAdmission(d *Desired, change *Change) {
	live, isPod := change.Before.(*corev1.Pod)
	if !isPod {
		c.mergeDeclaration(d, change)
		return
	}
	declared := *live
	declared.Spec.EphemeralContainers = nil
	change.Before = admission.Undo(&declared)
	c.mergeDeclaration(d, change)
	change.Before = live
	after, changed := change.After.(*corev1.Pod)
	if !changed {
		return
	}
	after.Spec.EphemeralContainers = live.Spec.EphemeralContainers
	admitted := *after
	admission.Redo(&admitted, live)
	if c.canUpdateInPlace(live, &admitted) { // includes declaring a former default explicitly
		change.Action, change.After = Update, &admitted
		return
	}
	c.admissionPolicy().Admit(after) // a new spec gets this commit's defaults, whether the Pod is replaced or resized
}

// admissionPolicy returns the ServiceAccounts, PriorityClasses, RuntimeClasses and LimitRanges that the repository
// declares.
func (c *planner) admissionPolicy() *admission.Policy {
	if c.admission == nil {
		c.admission = &admission.Policy{Accounts: admission.SupportsServiceAccounts(c.reader)}
		for i := range c.desired {
			c.admission.Add(c.desired[i].Object)
		}
	}
	return c.admission
}

// admit applies admission defaults to the Pods that the plan creates, and runs the admission checks that need cluster
// state. The loader has already run the other checks.
func (c *planner) admit() {
	for i := range c.plan.Changes {
		change := &c.plan.Changes[i]
		if pod, ok := change.After.(*corev1.Pod); ok && change.Action == Create {
			admitted := *pod
			c.admissionPolicy().Admit(&admitted)
			change.After = &admitted
		}
	}
	// A previously active revision must always be restorable: after a failed rollout, and while the cluster is rebuilt
	// from Git.
	if cluster := tables.Cluster(c.reader); c.isRollback || cluster != nil && object.IsRecovering(cluster) {
		return
	}
	c.checkRuntimes()
	c.checkProjectNodes()
	c.checkQuotas()
}

// checkRuntimes reports changes after which Pods would run with a different runtime than the repository declares.
func (c *planner) checkRuntimes() {
	handlers := map[string]string{}
	for i := range c.desired {
		if class, ok := c.desired[i].Object.(*nodev1.RuntimeClass); ok {
			handlers[class.Name] = class.Handler
			c.checkHandler(&c.desired[i], class)
		}
	}
	if len(handlers) == 0 {
		return
	}
	for i := range c.desired {
		d := &c.desired[i]
		spec, specPath := object.PodSpec(d.Object)
		if spec == nil || spec.NodeName == "" || spec.RuntimeClassName == nil {
			continue
		}
		handler := handlers[*spec.RuntimeClassName]
		node, ok := state.Get[*corev1.Node](c.reader, state.Key{Name: spec.NodeName})
		if ok && object.NodeJoined(node) && node.Labels[podspec.RuntimeLabel(handler)] != "true" && !c.isUnchanged(d) {
			const text = "node %s does not report the runtime %s: " +
				"add it to the node's Docker Engine, or choose another node"
			c.addProblem(d, object.CodeAdmissionDenied, specPath+".nodeName", fmt.Sprintf(text, node.Name, handler))
		}
	}
}

// checkHandler rejects a change to a RuntimeClass's handler while Pods are running with the old handler, because
// nothing would replace those Pods.
func (c *planner) checkHandler(d *Desired, class *nodev1.RuntimeClass) {
	live, exists := state.Get[*nodev1.RuntimeClass](c.reader, state.KeyOf(class))
	if !exists || live.Handler == class.Handler {
		return
	}
	for pod := range state.List[*corev1.Pod](c.reader, "") {
		uses := pod.Spec.RuntimeClassName != nil && *pod.Spec.RuntimeClassName == class.Name
		if uses && pod.Spec.NodeName != "" && pod.DeletionTimestamp == nil && !podstatus.PodFinished(pod) {
			const text = "cannot be changed while Pods such as %s are running with %s: " +
				"also rename the class, here and in runtimeClassName, so that the Pods are replaced"
			c.addProblem(d, object.CodeInvalidUpdate, "handler", fmt.Sprintf(text, state.KeyOf(pod), live.Handler))
			return
		}
	}
}

// checkQuotas reports the quotas that are exceeded once nodes and undeclared claims are counted. A joining node can
// push usage over a quota without any commit. Such an overrun must not block all later commits, so only a commit that
// increases the overrun is rejected.
func (c *planner) checkQuotas() {
	var namespaces []string
	for i := range c.desired {
		if quota, ok := c.desired[i].Object.(*corev1.ResourceQuota); ok {
			namespaces = append(namespaces, quota.Namespace)
		}
	}
	if len(namespaces) == 0 {
		return
	}
	slices.Sort(namespaces)
	claims := c.undeclaredClaims(slices.Compact(namespaces))
	if len(claims) == 0 && !slices.ContainsFunc(c.desired, func(d Desired) bool { return d.Kind.Kind == "DaemonSet" }) {
		return // the loader has counted everything
	}
	overruns := exceededQuotas(c.desired, admission.LiveState{Nodes: c.joinedNodes(c.plan.Changes), Claims: claims})
	if len(overruns) == 0 {
		return
	}
	before := c.activeOverruns(claims)
	for _, o := range overruns {
		d := &c.desired[o.Index]
		if previous := before[quotaField{state.KeyOf(d.Object), o.Field}]; o.Excess.Cmp(previous.Excess) > 0 {
			c.addProblem(d, object.CodeAdmissionDenied, o.Field, o.Message)
		}
	}
}

// quotaField identifies one resource of one quota.
type quotaField struct {
	quota state.Key
	field string
}

// activeOverruns returns the quotas that the active revision already exceeds.
func (c *planner) activeOverruns(claims []*corev1.PersistentVolumeClaim) map[quotaField]admission.ExceededQuota {
	active, _ := RecordedDeclarations(slices.Collect(activeSources(c.reader, "")), c.rules)
	found := map[quotaField]admission.ExceededQuota{}
	for _, o := range exceededQuotas(active, admission.LiveState{Nodes: c.joinedNodes(nil), Claims: claims}) {
		found[quotaField{state.KeyOf(active[o.Index].Object), o.Field}] = o
	}
	return found
}

func exceededQuotas(desired []Desired, live admission.LiveState) []admission.ExceededQuota {
	all := make([]admission.Declared, len(desired))
	for i := range desired {
		all[i] = admission.Declared{Object: desired[i].Object, Path: desired[i].Path, Line: desired[i].Line}
	}
	return admission.ExceededQuotas(all, live)
}

// joinedNodes returns the nodes that have joined, with the labels and taints that they have after the changes.
func (c *planner) joinedNodes(changes []Change) (nodes []*corev1.Node) {
	changed := map[string]*corev1.Node{}
	for i := range changes {
		if node, ok := changes[i].After.(*corev1.Node); ok {
			changed[node.Name] = node
		}
	}
	for node := range state.List[*corev1.Node](c.reader, "") {
		node = cmp.Or(changed[node.Name], node)
		if object.NodeJoined(node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// undeclaredClaims returns the claims in the given namespaces that are not declared and will not be deleted with an
// owner.
func (c *planner) undeclaredClaims(namespaces []string) (claims []*corev1.PersistentVolumeClaim) {
	for _, namespace := range namespaces {
		for claim := range state.List[*corev1.PersistentVolumeClaim](c.reader, namespace) {
			stays := claim.DeletionTimestamp == nil && len(claim.OwnerReferences) == 0
			if stays && !tables.IsDeclared(c.reader, claim) &&
				!c.isDeclared("persistentvolumeclaims", state.KeyOf(claim)) {
				claims = append(claims, claim)
			}
		}
	}
	return claims
}
