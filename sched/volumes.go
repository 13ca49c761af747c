package sched

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/state/volumes"
)

// Reasons why a Pod's volumes keep it from a node, as kube-scheduler words them. The last two are ours: Kubernetes
// finds usedElsewhere out only when it attaches the volume, and does not know stillUsed.
const (
	otherNode     = "node(s) didn't match PersistentVolume's node affinity"
	noVolume      = "node(s) didn't find available persistent volumes to bind"
	usedElsewhere = "node(s) can't mount a ReadWriteOnce volume that is used on another node"
	stillUsed     = "node(s) can't mount a ReadWriteOnce volume before the last Pod has stopped that used it"
)

// storage is what a Pod needs of its PersistentVolumeClaims. Pods without any have none, and pay nothing for it.
type storage struct {
	claims  []claimed
	blocked string // why the Pod can run on no node at all; "" if it may
}

// claimed is one claim of a Pod, with the volume that it has or will get.
type claimed struct {
	claim  *corev1.PersistentVolumeClaim
	isNew  bool                     // the claim of an ephemeral volume, which does not exist yet
	volume *corev1.PersistentVolume // nil if the node decides
	usedOn string                   // the only node that may mount the volume, because it is used there; "" if any may
	busy   bool                     // no node may mount the volume yet, because a Pod may still write to it
	// awaited are nodes that have not come back since the cluster was rebuilt. They may have the claim's data, or a Pod
	// that writes to it.
	awaited []string

	// If volume is nil:
	free  []*corev1.PersistentVolume // declared volumes that would do
	makes *storagev1.StorageClass    // makes a volume on any node; nil if it cannot
}

// storageOf returns nil for a Pod without claims.
func (v *View) storageOf(p *corev1.Pod) *storage {
	var s *storage
	for volume, name := range object.Claims(p) {
		if s == nil {
			s = &storage{}
		}
		c, blocked := v.claimOf(p, volume, name)
		if blocked != "" {
			return &storage{blocked: blocked}
		}
		s.claims = append(s.claims, c)
	}
	return s
}

// claimOf returns a claim of p, or why p can run nowhere because of it.
func (v *View) claimOf(p *corev1.Pod, volume, name string) (c claimed, blocked string) {
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](v.current, state.Key{Namespace: p.Namespace, Name: name})
	template := volumes.Ephemeral(p, volume)
	switch {
	case !ok && template == nil:
		return c, fmt.Sprintf("persistentvolumeclaim %q not found", name)
	case !ok && tables.Level(v.current) < object.KindOf(template).Since:
		return c, "not all servers understand volumes yet: upgrade the others"
	case !ok:
		claim, c.isNew = template, true
	case template != nil && !metav1.IsControlledBy(claim, p):
		return c, fmt.Sprintf("PVC %q was not created for pod %q (pod is not owner)", name, p.Namespace+"/"+p.Name)
	case claim.DeletionTimestamp != nil:
		return c, fmt.Sprintf("persistentvolumeclaim %q is being deleted", name)
	}
	c.claim = claim
	if c.volume = volumes.Bound(v.current, claim); c.volume == nil {
		c.volume = volumes.Own(v.current, claim)
	}
	if c.volume == nil {
		return c, v.findVolume(&c)
	}
	return c, v.findUsers(&c)
}

// findVolume finds out how an unbound claim can get a volume, or why it cannot on any node.
func (v *View) findVolume(c *claimed) (blocked string) {
	name := c.claim.Name
	if volume := c.claim.Spec.VolumeName; volume != "" {
		return fmt.Sprintf("persistentvolumeclaim %q bound to non-existent persistentvolume %q", name, volume)
	}
	class, className, ok := volumes.ClassOf(v.current, c.claim)
	switch {
	case !ok:
		return fmt.Sprintf("storageclass %q of persistentvolumeclaim %q not found", className, name)
	case volumes.Immediate(class) && !c.isNew:
		return "pod has unbound immediate PersistentVolumeClaims"
	}
	if c.awaited = volumes.Awaited(v.current); len(c.awaited) > 0 {
		return ""
	}
	c.free = volumes.Free(v.current, c.claim)
	if volumes.Makes(class) && c.claim.Spec.Selector == nil {
		c.makes = class
	}
	return ""
}

// roams reports whether any node can mount a volume, but only one at a time. If a node has not come back since the
// cluster was rebuilt, nobody knows whether a Pod there still writes to it.
func roams(volume *corev1.PersistentVolume) bool {
	return volume.Spec.NodeAffinity == nil && !object.SharedVolume(volume.Spec.AccessModes)
}

// findUsers finds out where a volume is used that only one node, or one Pod, may use at a time.
func (v *View) findUsers(c *claimed) (blocked string) {
	if object.SharedVolume(c.volume.Spec.AccessModes) {
		return ""
	}
	users := volumes.Users(v.current, state.KeyOf(c.claim))
	if len(users) == 0 {
		if roams(c.volume) {
			c.awaited = volumes.Awaited(v.current)
			c.busy = len(c.awaited) > 0
		}
		return ""
	}
	if slices.Contains(c.claim.Spec.AccessModes, corev1.ReadWriteOncePod) {
		return fmt.Sprintf("pod %q uses persistentvolumeclaim %q, which has ReadWriteOncePod access mode",
			users[0].Name, c.claim.Name)
	}
	c.usedOn = users[0].Spec.NodeName
	// After a quick revert, for example, the next database must not begin while the last one still writes.
	c.busy = slices.ContainsFunc(users, func(p *corev1.Pod) bool {
		return p.DeletionTimestamp != nil || object.PodFinished(p)
	})
	return ""
}

// within returns the class c without the nodes on which the Pod's volumes cannot be.
func (v *View) within(c *class, s *storage) *class {
	limited := &class{scores: c.scores, excluded: slices.Clone(c.excluded)}
	if s.blocked != "" {
		return limited
	}
	for _, i := range c.allowed {
		if limited.excluded[i] = s.lacking(v.nodes[i].object); limited.excluded[i] == "" {
			limited.allowed = append(limited.allowed, i)
		}
	}
	return limited
}

// lacking returns why the Pod's volumes cannot be on a node, "" if they can.
func (s *storage) lacking(node *corev1.Node) string {
	taken := map[string]bool{}
	for i := range s.claims {
		c := &s.claims[i]
		switch {
		case c.volume != nil && !volumes.Reaches(c.volume, node):
			return otherNode
		case c.usedOn != "" && c.usedOn != node.Name:
			return usedElsewhere
		case c.busy:
			return stillUsed
		case c.volume != nil:
		case c.freeOn(node, taken) == nil && (c.makes == nil || !volumes.Allows(c.makes, node)):
			return noVolume
		}
	}
	return ""
}

// freeOn returns the declared volume that the claim gets on a node, and takes it. It returns nil if there is none.
func (c *claimed) freeOn(node *corev1.Node, taken map[string]bool) *corev1.PersistentVolume {
	for _, volume := range c.free {
		if !taken[volume.Name] && volumes.Reaches(volume, node) {
			taken[volume.Name] = true
			return volume
		}
	}
	return nil
}

// provide binds the Pod's claims to volumes on the node that was chosen for it, and makes those that are missing.
func (s *storage) provide(tx *state.Txn, node *corev1.Node, now time.Time) {
	taken := map[string]bool{}
	for i := range s.claims {
		c := &s.claims[i]
		if c.isNew {
			tx.Create(c.claim)
		} else {
			tx.Require(c.claim) // so that it is not deleted meanwhile
		}
		if c.volume == nil {
			c.volume = c.freeOn(node, taken)
		}
		switch {
		case c.volume == nil:
			volumes.Make(tx, c.claim, node.Name, now)
			continue
		case volumes.Bound(tx, c.claim) == nil:
			volumes.Bind(tx, c.claim, c.volume, now)
		}
		volumes.UsedOn(tx, c.volume.Name, node.Name)
	}
}

// where says which node a Pod that fits nowhere would have to run on because of its data. It is "" if any would do.
func (v *View) where(s *storage) string {
	if s == nil {
		return ""
	}
	for i := range s.claims {
		c := &s.claims[i]
		if len(c.awaited) > 0 {
			const text = " Claim %s waits for node %s, which may have or use its data: " +
				"it has not come back since the cluster was rebuilt. If it never will, remove it from the repository."
			return fmt.Sprintf(text, c.claim.Name, c.awaited[0])
		}
		node := c.usedOn
		if c.volume != nil && object.VolumeNode(c.volume) != "" {
			node = object.VolumeNode(c.volume)
		}
		if node != "" {
			return fmt.Sprintf(" The data of claim %s is on node %s%s.", c.claim.Name, node, v.howIs(node))
		}
	}
	return ""
}

// howIs says what is wrong with a node, "" if nothing is.
func (v *View) howIs(name string) string {
	i, known := v.byName[name]
	if !known {
		return ", which is not in the cluster"
	}
	node := v.nodes[i].object
	switch ready := object.NodeCondition(node, corev1.NodeReady); {
	case object.Silent(node):
		return ", which has been silent since " + ready.LastTransitionTime.UTC().Format(time.RFC3339)
	case !v.nodes[i].ready:
		return ", which is not ready"
	case node.Spec.Unschedulable:
		return ", which is cordoned"
	}
	return ""
}
