package docker

import (
	"errors"
	"fmt"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// bindingsDir, in Config.DataDir, has a file for each volume that Git declares and a Pod has mounted here. It outlives
// the Pod: a rebuilt cluster has no other way to learn which claim had the volume.
const bindingsDir = "bindings"

// keepBinding records which claim has a volume that Git declares. Other volumes keep that with their data.
func (r *Runtime) keepBinding(pv *corev1.PersistentVolume) error {
	if object.MadeVolume(pv) || pv.Spec.ClaimRef == nil {
		return nil
	}
	var kept claimed
	kept.Volume.Name = pv.Name
	kept.Volume.Spec.ClaimRef = pv.Spec.ClaimRef
	kept.Volume.Status.LastPhaseTransitionTime = pv.Status.LastPhaseTransitionTime
	return keepClaimed(filepath.Join(r.config.DataDir, bindingsDir, filepath.Base(pv.Name)+".json"), kept)
}

// bindings returns what keepBinding has recorded.
func (r *Runtime) bindings() (volumes []corev1.PersistentVolume, err error) {
	files, err := filepath.Glob(filepath.Join(r.config.DataDir, bindingsDir, "*.json"))
	for _, file := range files {
		kept, unread := readClaimed(file)
		if unread != nil {
			err = errors.Join(err, fmt.Errorf("read %s: %w", file, unread))
			continue
		}
		volumes = append(volumes, kept.Volume)
	}
	return volumes, err
}
