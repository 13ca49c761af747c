package plan

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/admit"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// compareAdmitted is like compare, but leaves out what admission has added to a Pod: the repository never declared
// that, so it must not count as a change. The same goes for debug containers.
func (c *computation) compareAdmitted(d *Desired, change *Change) {
	live, isPod := change.Before.(*corev1.Pod)
	if !isPod {
		c.compare(d, change)
		return
	}
	declared := *live
	declared.Spec.EphemeralContainers = nil
	change.Before = admit.Undo(&declared)
	c.compare(d, change)
	change.Before = live
	after, changed := change.After.(*corev1.Pod)
	if !changed {
		return
	}
	after.Spec.EphemeralContainers = live.Spec.EphemeralContainers
	kept := *after
	admit.Redo(&kept, live)
	if apiequality.Semantic.DeepEqual(live.Spec, kept.Spec) { // also if the repository now declares a former default
		change.Action, change.After = Update, &kept
		return
	}
	c.policy().Admit(after) // a new spec gets this commit's defaults, whether the Pod is replaced or resized
}

// policy returns the accounts, classes and LimitRanges that the repository declares.
func (c *computation) policy() *admit.Policy {
	if c.admission == nil {
		c.admission = &admit.Policy{Accounts: admit.HasAccounts(c.r)}
		for i := range c.desired {
			c.admission.Add(c.desired[i].Object)
		}
	}
	return c.admission
}

// admit completes the Pods that the plan creates, and runs the checks of admission that need a cluster. The loader has
// run all others.
func (c *computation) admit() {
	for i := range c.plan.Changes {
		change := &c.plan.Changes[i]
		if pod, ok := change.After.(*corev1.Pod); ok && change.Action == Create {
			admitted := *pod
			c.policy().Admit(&admitted)
			change.After = &admitted
		}
	}
	// What was in force before must be able to come back: after a failed rollout, and in a rebuilt cluster.
	if cluster := tables.Cluster(c.r); c.returning || cluster != nil && object.IsRecovering(cluster) {
		return
	}
	c.checkRuntimes()
	c.checkQuotas()
}

// checkRuntimes reports changes after which Pods would run with another runtime than the repository says.
func (c *computation) checkRuntimes() {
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
		spec, at := object.PodSpec(d.Object)
		if spec == nil || spec.NodeName == "" || spec.RuntimeClassName == nil {
			continue
		}
		handler := handlers[*spec.RuntimeClassName]
		node, ok := state.Get[*corev1.Node](c.r, state.Key{Name: spec.NodeName})
		if ok && object.Joined(node) && node.Labels[object.RuntimeLabel(handler)] != "true" && c.redeclares(d) {
			const text = "node %s does not report the runtime %s: add it to the node's engine, or name another node"
			c.problem(d, at+".nodeName", fmt.Sprintf(text, node.Name, handler))
		}
	}
}

// redeclares reports whether a declaration is new or has changed.
func (c *computation) redeclares(d *Desired) bool {
	was, known := state.Get[*object.Source](c.r, sourceKey(d.Kind, state.KeyOf(d.Object)))
	return !known || !slices.Equal(was.Spec.Declared, d.Declared)
}

// checkHandler refuses a new handler for a class while Pods run with the old one, since nothing would replace them.
func (c *computation) checkHandler(d *Desired, class *nodev1.RuntimeClass) {
	live, exists := state.Get[*nodev1.RuntimeClass](c.r, state.KeyOf(class))
	if !exists || live.Handler == class.Handler {
		return
	}
	for pod := range state.List[*corev1.Pod](c.r, "") {
		uses := pod.Spec.RuntimeClassName != nil && *pod.Spec.RuntimeClassName == class.Name
		if uses && pod.Spec.NodeName != "" && pod.DeletionTimestamp == nil && !object.PodFinished(pod) {
			const text = "cannot change while Pods such as %s run with %s: " +
				"give the class another name too, here and in runtimeClassName, so that they are replaced"
			c.problem(d, "handler", fmt.Sprintf(text, state.KeyOf(pod), live.Handler))
			return
		}
	}
}

// checkQuotas reports the quotas that are exceeded once nodes and undeclared claims are counted. A node that joins can
// exceed a quota without any commit. That must not block all later ones, so only a commit that adds to the excess is
// refused.
func (c *computation) checkQuotas() {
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
	all := make([]admit.Declared, len(c.desired))
	for i := range c.desired {
		d := &c.desired[i]
		all[i] = admit.Declared{Object: d.Object, Path: d.Path, Line: d.Line}
	}
	overruns := admit.Overruns(all, admit.Live{Nodes: c.joinedNodes(c.plan.Changes), Claims: claims})
	if len(overruns) == 0 {
		return
	}
	before := c.overrunsInForce(claims)
	for _, o := range overruns {
		d := &c.desired[o.Index]
		if was := before[quotaField{state.KeyOf(d.Object), o.Field}]; o.Excess.Cmp(was.Excess) > 0 {
			c.problem(d, o.Field, o.Message)
		}
	}
}

// quotaField identifies one resource of one quota.
type quotaField struct {
	quota state.Key
	field string
}

// overrunsInForce returns the quotas that are exceeded by what is declared now.
func (c *computation) overrunsInForce(claims []*corev1.PersistentVolumeClaim) map[quotaField]admit.Overrun {
	inForce := &computation{rules: c.rules, r: c.r}
	for source := range state.List[*object.Source](c.r, "") {
		inForce.declare(source.Namespace, &source.Spec)
	}
	all := make([]admit.Declared, len(inForce.desired))
	for i := range inForce.desired {
		all[i].Object = inForce.desired[i].Object
	}
	found := map[quotaField]admit.Overrun{}
	for _, o := range admit.Overruns(all, admit.Live{Nodes: c.joinedNodes(nil), Claims: claims}) {
		found[quotaField{state.KeyOf(all[o.Index].Object), o.Field}] = o
	}
	return found
}

// joinedNodes returns the nodes that have joined, with the labels and taints that they have after the changes.
func (c *computation) joinedNodes(changes []Change) (nodes []*corev1.Node) {
	changed := map[string]*corev1.Node{}
	for i := range changes {
		if node, ok := changes[i].After.(*corev1.Node); ok {
			changed[node.Name] = node
		}
	}
	for node := range state.List[*corev1.Node](c.r, "") {
		if after := changed[node.Name]; after != nil {
			node = after
		}
		if object.Joined(node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// undeclaredClaims returns the claims of the namespaces that no commit declares and that will not go with an owner.
func (c *computation) undeclaredClaims(namespaces []string) (claims []*corev1.PersistentVolumeClaim) {
	kind := object.KindFor[*corev1.PersistentVolumeClaim]()
	for _, namespace := range namespaces {
		for claim := range state.List[*corev1.PersistentVolumeClaim](c.r, namespace) {
			key := state.KeyOf(claim)
			_, wasDeclared := state.Get[*object.Source](c.r, sourceKey(kind, key))
			stays := claim.DeletionTimestamp == nil && len(claim.OwnerReferences) == 0
			if stays && !wasDeclared && !c.declares(kind.Resource, key) {
				claims = append(claims, claim)
			}
		}
	}
	return claims
}
