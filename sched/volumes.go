package sched

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Reasons for rejecting a node because of a Pod's volumes, as kube-scheduler words them. The last two are our own.
// Kubernetes detects reasonVolumeOnOtherNode only when it attaches the volume, and never detects reasonVolumeInUse.
const (
	reasonVolumeNodeAffinity = string(wording.VolumeNodeAffinity)
	reasonNoVolume           = string(wording.NoVolumeToBind)
	reasonVolumeOnOtherNode  = string(wording.VolumeOnOtherNode)
	reasonVolumeInUse        = string(wording.VolumeInUse)
)

// podVolumes is what a Pod needs of its PersistentVolumeClaims. It is nil for a Pod without claims.
type podVolumes struct {
	claims  []claimInfo
	blocked string // why the Pod cannot run on any node; "" if nothing blocks it

	awaitsData bool   // the Pod is blocked only until work on a claim's data has ended
	nextNode   string // the node that will then have the data; "" if unknown
}

// claimInfo is one claim of a Pod, with the volume that it has or will get.
type claimInfo struct {
	claim  *corev1.PersistentVolumeClaim
	isNew  bool                     // the claim of an ephemeral volume, which does not exist yet
	volume *corev1.PersistentVolume // nil if it depends on the chosen node
	usedOn string                   // the only node that may mount the volume, because it is used there; "" if any may
	busy   bool                     // no node may mount the volume yet, because a Pod may still write to it
	// missingNodes are nodes that have not rejoined since the cluster was rebuilt. They may have the claim's data, or a
	// Pod that writes to it.
	missingNodes []string

	// If volume is nil:
	available         []*corev1.PersistentVolume // declared volumes that match
	provisioningClass *storagev1.StorageClass    // the class that can provision a volume; nil if there is none
}

// volumesOf returns nil for a Pod without claims.
func volumesOf(r state.Reader, p *corev1.Pod) *podVolumes {
	var s, waiting *podVolumes
	for volume, name := range provision.Claims(p) {
		if lacks, hasData := lacksImageClaim(r, p, name); hasData {
			claim := tables.Name(r, "PersistentVolumeClaim", state.Key{Namespace: p.Namespace, Name: name})
			return &podVolumes{blocked: claim.Short().String() + " is getting its volume back", awaitsData: true}
		} else if lacks {
			continue
		}
		if s == nil {
			s = &podVolumes{}
		}
		c, blocked := claimOf(r, p, volume, name)
		if c.claim != nil {
			if wait := awaitData(r, c.claim); wait != nil {
				waiting = cmp.Or(waiting, wait)
				continue
			}
		}
		if blocked != "" {
			return &podVolumes{blocked: blocked}
		}
		s.claims = append(s.claims, c)
	}
	return cmp.Or(waiting, s)
}

// claimOf returns a claim of p, or why that claim prevents p from running on any node.
func claimOf(r state.Reader, p *corev1.Pod, volume, name string) (c claimInfo, blocked string) {
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, state.Key{Namespace: p.Namespace, Name: name})
	template := volumes.EphemeralClaim(p, volume)
	switch {
	case !ok && template == nil:
		return c, fmt.Sprintf("persistentvolumeclaim %q not found", name)
	case !ok && tables.Level(r) < object.KindOf(template).Since:
		return c, "not all servers support volumes yet: upgrade the older ones"
	case !ok:
		claim, c.isNew = template, true
	case template != nil && !metav1.IsControlledBy(claim, p):
		return c, fmt.Sprintf("PVC %q was not created for pod %q (pod is not owner)", name, p.Namespace+"/"+p.Name)
	case claim.DeletionTimestamp != nil:
		return c, wording.Name(claim).Quoted() + " is being deleted"
	}
	c.claim = claim
	c.volume = volumeOf(r, claim)
	if c.volume == nil {
		c.usedOn = nodeOfSharedVolumes(r, p, name)
		return c, findVolume(r, &c)
	}
	return c, findUsers(r, p, &c)
}

// volumeOf returns the volume that a claim has, or that is reserved for it, or nil.
func volumeOf(r state.Reader, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolume {
	if volume := volumes.BoundVolume(r, claim); volume != nil {
		return volume
	}
	return volumes.ReservedVolume(r, claim)
}

// findVolume determines how an unbound claim can get a volume, or why it cannot on any node.
func findVolume(r state.Reader, c *claimInfo) (blocked string) {
	if inUse := volumes.BlockedVolume(r, c.claim); inUse != nil {
		return fmt.Sprintf("%s is waiting for persistentvolume %q, still in use by claim %q",
			wording.Name(c.claim).Quoted(), inUse.Name, inUse.Spec.ClaimRef.Name)
	}
	if volume := c.claim.Spec.VolumeName; volume != "" {
		return fmt.Sprintf("%s bound to non-existent persistentvolume %q", wording.Name(c.claim).Quoted(), volume)
	}
	class, className, ok := volumes.ClassOf(r, c.claim)
	switch {
	case !ok:
		return fmt.Sprintf("storageclass %q of %s not found", className, wording.Name(c.claim).Quoted())
	case volumes.BindsImmediately(class) && !c.isNew:
		return "pod has unbound immediate PersistentVolumeClaims"
	}
	c.missingNodes = volumes.AwaitedNodes(r)
	if len(c.missingNodes) > 0 {
		return ""
	}
	c.available = volumes.AvailableVolumes(r, c.claim)
	if volumes.CanProvision(class) && c.claim.Spec.Selector == nil {
		c.provisioningClass = class
	}
	return ""
}

// isMovableExclusive reports whether any node can mount a volume, but only one at a time. If a node has not rejoined
// since the cluster was rebuilt, it is unknown whether a Pod there still writes to the volume.
func isMovableExclusive(volume *corev1.PersistentVolume) bool {
	return volume.Spec.NodeAffinity == nil && !provision.IsSharedVolume(volume.Spec.AccessModes)
}

// findUsers finds the current users of a volume that only one node, or one Pod, may use at a time.
func findUsers(r state.Reader, pod *corev1.Pod, c *claimInfo) (blocked string) {
	if provision.IsSharedVolume(c.volume.Spec.AccessModes) {
		return ""
	}
	users := volumes.PodsUsing(r, state.KeyOf(c.claim))
	if len(users) == 0 {
		if isMovableExclusive(c.volume) {
			c.missingNodes = volumes.AwaitedNodes(r)
			c.busy = len(c.missingNodes) > 0
		}
		return ""
	}
	if slices.Contains(c.claim.Spec.AccessModes, corev1.ReadWriteOncePod) {
		return fmt.Sprintf("pod %q uses persistentvolumeclaim %q, which has ReadWriteOncePod access mode",
			users[0].Name, c.claim.Name)
	}
	c.usedOn = users[0].Spec.NodeName
	// After a quick revert, for example, a new database Pod must not start while the old Pod is still writing.
	c.busy = slices.ContainsFunc(users, func(p *corev1.Pod) bool {
		isStopping := p.DeletionTimestamp != nil || podstatus.PodFinished(p)
		return isStopping && !volumes.MayStartBeside(r, c.claim, pod, p)
	})
	return ""
}

// restrict returns the class c without the nodes for which filter returns a reason.
func (s *nodeSet) restrict(c *equivalenceClass, filter func(*corev1.Node) string) *equivalenceClass {
	restricted := &equivalenceClass{scores: c.scores, excluded: slices.Clone(c.excluded)}
	for _, i := range c.allowed {
		restricted.excluded[i] = filter(s.nodes[i].object)
		if restricted.excluded[i] == "" {
			restricted.allowed = append(restricted.allowed, i)
		}
	}
	return restricted
}

// filter returns why a node cannot mount the Pod's volumes, or "" if it can.
func (s *podVolumes) filter(node *corev1.Node) string {
	if s.blocked != "" {
		return s.blocked
	}
	taken := map[string]bool{}
	for i := range s.claims {
		c := &s.claims[i]
		switch {
		case c.volume != nil && !volumes.MountableOn(c.volume, node):
			return reasonVolumeNodeAffinity
		case c.usedOn != "" && c.usedOn != node.Name:
			return reasonVolumeOnOtherNode
		case c.busy:
			return reasonVolumeInUse
		case c.volume != nil:
		case c.takeVolumeOn(node, taken) == nil &&
			(c.provisioningClass == nil || !volumes.AllowsNode(c.provisioningClass, node)):
			return reasonNoVolume
		}
	}
	return ""
}

// takeVolumeOn returns the declared volume that the claim gets on a node, and marks the volume as taken. It returns nil
// if there is none.
func (c *claimInfo) takeVolumeOn(node *corev1.Node, taken map[string]bool) *corev1.PersistentVolume {
	for _, volume := range c.available {
		if !taken[volume.Name] && volumes.MountableOn(volume, node) {
			taken[volume.Name] = true
			return volume
		}
	}
	return nil
}

// bindClaims binds the Pod's claims to volumes on the node that was chosen for it, and provisions any missing volumes.
func (s *podVolumes) bindClaims(tx *state.Txn, node *corev1.Node, now time.Time) {
	taken := map[string]bool{}
	for i := range s.claims {
		c := &s.claims[i]
		if c.isNew {
			tx.Create(c.claim)
		} else {
			tx.Require(c.claim) // so that it is not deleted meanwhile
		}
		if c.volume == nil {
			c.volume = c.takeVolumeOn(node, taken)
		}
		switch {
		case c.volume == nil:
			volumes.Provision(tx, c.claim, node.Name, now)
			continue
		case volumes.BoundVolume(tx, c.claim) == nil:
			volumes.Bind(tx, c.claim, c.volume, now)
		}
		volumes.RecordNodeUse(tx, c.volume.Name, node.Name)
	}
}

// describeDataLocation explains which node an unschedulable Pod must run on because of its data. It returns "" if any
// node will do.
func (v *clusterView) describeDataLocation(s *podVolumes) string {
	if s == nil {
		return ""
	}
	for i := range s.claims {
		c := &s.claims[i]
		if len(c.missingNodes) > 0 {
			const text = " %s is waiting for node %s, which may hold or be using its data: " +
				"the node has not joined yet; " + volumes.LostNodeAdvice + "."
			return fmt.Sprintf(text, wording.Short(c.claim).Capitalized(), c.missingNodes[0])
		}
		node := c.usedOn
		if c.volume != nil && provision.VolumeNode(c.volume) != "" {
			node = provision.VolumeNode(c.volume)
		}
		if node != "" {
			problem := v.describeNodeProblem(node)
			text := fmt.Sprintf(" The data of %s is on node %s%s.", wording.Short(c.claim), node, problem)
			return text + cmp.Or(describeMove(v.current, c.claim), v.adviseRestore(c, node))
		}
	}
	return ""
}

// adviseRestore returns a sentence on how a claim gets its backup if its node is away, or "".
func (v *clusterView) adviseRestore(c *claimInfo, node string) string {
	if i, known := v.byName[node]; known && !object.NodeUnreachable(v.nodes[i].object) ||
		c.volume == nil || !volumes.IsLocal(c.volume) || volumes.BackupSkipped(v.current, c.claim) != "" {
		return ""
	}
	return " If the node is permanently down, declare it out of service to restore the newest backup."
}

// describeMove returns a sentence about a volume that should leave its node, or "" if it should not.
func describeMove(r state.Reader, claim *corev1.PersistentVolumeClaim) string {
	if task := tables.Transfer(r, state.KeyOf(claim)); task != nil {
		return " The " + strings.TrimSuffix(describeWait(wording.Name(claim), task), ".") + "."
	}
	if move := podcontrol.MoveOf(r, claim); move.Reason != "" && move.Obstacle != "" {
		return " It cannot be moved: " + move.Obstacle + "."
	}
	return ""
}

// describeNodeProblem returns a clause that says what is wrong with a node, or "" if nothing is.
func (s *nodeSet) describeNodeProblem(name string) string {
	i, known := s.byName[name]
	if !known {
		return ", which is not in the cluster"
	}
	node := s.nodes[i].object
	switch ready := object.NodeCondition(node, corev1.NodeReady); {
	case object.NodeUnreachable(node):
		return ", which has been unreachable since " + ready.LastTransitionTime.UTC().Format(time.RFC3339)
	case !s.nodes[i].ready:
		return ", which is not ready"
	case node.Spec.Unschedulable:
		return ", which is cordoned"
	}
	return ""
}
