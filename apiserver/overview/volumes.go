package overview

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxUsers limits the Pods that are named for one shared volume.
const maxUsers = 3

// Volume summarizes a PersistentVolumeClaim. Its Status is its phase. If its node is Down, it has the node's health.
type Volume struct {
	Item
	Size  int64        `json:"size"` // in bytes; what it has, or else what it requests; 0 for no limit
	Class string       `json:"class,omitempty"`
	Node  string       `json:"node,omitempty"` // where its data is; needs permission to list PersistentVolumes
	Pods  List[string] `json:"pods"`

	Services []Item `json:"services,omitempty"` // the Compose services of those Pods

	Backup   *Backup   `json:"backup,omitempty"`   // needs permission to list Backups
	Transfer *Transfer `json:"transfer,omitempty"` // needs permission to list VolumeTasks
}

// Volumes is the view of many volumes.
type Volumes struct {
	Volumes List[Volume] `json:"volumes"`
}

// Volumes returns the claims of an application, or all of them if app is "".
func (v *Viewer) Volumes(app string) Volumes { return Volumes{worstOf(v.volumes(app), maxRows)} }

func (v *Viewer) volumes(app string) (all []Volume) {
	for claim := range list[*corev1.PersistentVolumeClaim](v.Objects, app) {
		all = append(all, v.volumeOf(claim))
	}
	return all
}

func (v *Viewer) volumeOf(claim *corev1.PersistentVolumeClaim) Volume {
	volume := Volume{
		Item:  v.Health.itemOf(health.RefOf(claim)),
		Size:  cmp.Or(claim.Status.Capacity.Storage().Value(), claim.Spec.Resources.Requests.Storage().Value()),
		Class: ptr.Deref(claim.Spec.StorageClassName, ""),
	}
	volume.Status, volume.Compose = string(claim.Status.Phase), composeview.NamedPart(claim)
	if claim.Annotations[dockeropts.SizeAnnotation] == dockeropts.OpenSize {
		volume.Size = 0
	}
	if pv, ok := get[*corev1.PersistentVolume](v.Objects, "", claim.Spec.VolumeName); ok {
		volume.Node = provision.VolumeNode(pv)
		if node := v.Health.itemOf(health.Ref{Kind: "Node", Name: volume.Node}); node.State == health.Down {
			node.Ref, node.Status = volume.Ref, volume.Status
			node.Compose = volume.Compose
			volume.Item = node
		}
	}
	v.addBackupAndTransfer(&volume)
	var pods []string
	for pod := range listBy(v.Objects, tables.PodsByClaim, state.KeyOf(claim).String()) {
		pods = append(pods, pod.Name)
		volume.addService(v.Objects.ownerOf(pod))
	}
	volume.Pods = firstOf(pods, maxUsers)
	return volume
}

// addService adds a workload once, if it is a Compose service. workload may be nil.
func (volume *Volume) addService(workload object.Object) {
	part := composeview.NamedPart(workload)
	isListed := func(other Item) bool { return other.Ref == health.RefOf(workload) }
	if part != nil && !slices.ContainsFunc(volume.Services, isListed) {
		volume.Services = append(volume.Services, Item{Ref: health.RefOf(workload), Compose: part})
	}
}

// Backup summarizes the backups of a claim.
type Backup struct {
	Last        time.Time          `json:"last,omitzero"`     // the time of the last good backup
	Verified    time.Time          `json:"verified,omitzero"` // the time of the last one that was read back
	Consistency object.Consistency `json:"consistency,omitempty"`
	Bytes       int64              `json:"bytes,omitempty"`
	DumpBytes   int64              `json:"dumpBytes,omitempty"`
	Skipped     string             `json:"skipped,omitempty"`
}

// Transfer is the progress of a move, a clone or a restore.
type Transfer struct {
	Type       object.TaskType `json:"type"`
	Node       string          `json:"node,omitempty"`
	DoneBytes  int64           `json:"doneBytes"`
	TotalBytes int64           `json:"totalBytes"` // 0 if unknown
}

// addBackupAndTransfer also gives a volume their health, if that is worse than its own.
func (v *Viewer) addBackupAndTransfer(volume *Volume) {
	if b, ok := get[*object.Backup](v.Objects, volume.Namespace, volume.Name); ok {
		v.addBackup(volume, b)
	}
	name := object.VolumeTaskName(object.TaskMove, volume.Name)
	if task, ok := get[*object.VolumeTask](v.Objects, volume.Namespace, name); ok {
		volume.Transfer = &Transfer{
			Type:       task.Spec.Type,
			Node:       task.Spec.Node,
			DoneBytes:  task.Status.DoneBytes,
			TotalBytes: task.Status.TotalBytes,
		}
		volume.inherit(v.Health.itemOf(health.RefOf(task)))
	}
}

func (v *Viewer) addBackup(volume *Volume, b *object.Backup) {
	volume.Backup = backupOf(b)
	for _, subject := range slices.Backward(health.BackupSubjects(b.Namespace, b.Name)) {
		volume.inherit(v.Health.itemOf(subject))
	}
}

func (volume *Volume) inherit(other Item) {
	if other.State.Compare(volume.State) > 0 {
		other.Ref, other.Status = volume.Ref, volume.Status
		volume.Item = other
	}
}

func backupOf(b *object.Backup) *Backup {
	summary := &Backup{Skipped: b.Status.Skipped}
	if last := b.LastGood(); last != nil {
		summary.Last, summary.DumpBytes = last.DataTime().Time, last.DumpBytes
		summary.Consistency, summary.Bytes = last.Consistency, last.Bytes
	}
	if verified := b.Status.Verify.Snapshot; verified != nil {
		summary.Verified = verified.Time.Time
	}
	return summary
}

// backedUpVolumes returns the claims that have a backup or wait for one, with the health of their backups. The oldest
// backup comes first.
func (v *Viewer) backedUpVolumes() (all []Volume) {
	for b := range list[*object.Backup](v.Objects, "") {
		claim, ok := get[*corev1.PersistentVolumeClaim](v.Objects, b.Namespace, b.Name)
		if !ok || b.LastGood() == nil && b.Status.Skipped != "" {
			continue
		}
		volume := Volume{Item: Item{Ref: health.RefOf(claim), State: health.Healthy}}
		v.addBackup(&volume, b)
		volume.Compose = composeview.NamedPart(claim)
		all = append(all, volume)
	}
	slices.SortStableFunc(all, func(a, b Volume) int { return a.Backup.Last.Compare(b.Backup.Last) })
	return all
}

// lacksBackups reports whether the user can see that the cluster has data, but makes no backups.
func lacksBackups(o *Objects) bool {
	for cluster := range list[*object.Cluster](o, "") {
		if cluster.Spec.Backups != nil {
			return false
		}
		for claim := range list[*corev1.PersistentVolumeClaim](o, "") {
			if volumes.HasLastingData(claim) {
				return true
			}
		}
	}
	return false
}
