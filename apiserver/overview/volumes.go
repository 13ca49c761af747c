package overview

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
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
	for claim := range list[*corev1.PersistentVolumeClaim](v, app) {
		all = append(all, v.volumeOf(claim))
	}
	return all
}

func (v *Viewer) volumeOf(claim *corev1.PersistentVolumeClaim) Volume {
	volume := Volume{
		Item:  v.itemOf(health.RefOf(claim)),
		Size:  cmp.Or(claim.Status.Capacity.Storage().Value(), claim.Spec.Resources.Requests.Storage().Value()),
		Class: ptr.Deref(claim.Spec.StorageClassName, ""),
	}
	volume.Status, volume.Compose = string(claim.Status.Phase), composeview.NamedPart(claim)
	if claim.Annotations[object.SizeAnnotation] == object.OpenSize {
		volume.Size = 0
	}
	if pv, ok := get[*corev1.PersistentVolume](v, "", claim.Spec.VolumeName); ok {
		volume.Node = object.VolumeNode(pv)
		if node := v.itemOf(health.Ref{Kind: "Node", Name: volume.Node}); node.State == health.Down {
			node.Ref, node.Status = volume.Ref, volume.Status
			node.Compose = volume.Compose
			volume.Item = node
		}
	}
	v.addBackupAndTransfer(&volume)
	if volume.Compose != nil && volume.Backup != nil {
		volume.Backup.Skipped = composeview.Terms(volume.Backup.Skipped)
	}
	var pods []string
	for pod := range listBy(v, tables.PodsByClaim, state.KeyOf(claim).String()) {
		pods = append(pods, pod.Name)
	}
	volume.Pods = firstOf(pods, maxUsers)
	return volume
}
