package docker

import (
	"errors"
	"fmt"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// bindingsDir, in Config.DataDir, holds a file for each Git-declared volume that a Pod has mounted here. The file
// outlives the Pod, because a rebuilt cluster has no other way to learn which claim the volume was bound to.
const bindingsDir = "bindings"

// saveBinding records the claim that a Git-declared volume is bound to. Other volumes store this with their data.
func (r *Runtime) saveBinding(pv *corev1.PersistentVolume) error {
	if object.MadeVolume(pv) || pv.Spec.ClaimRef == nil {
		return nil
	}
	var kept claimed
	kept.Volume.Name = pv.Name
	kept.Volume.Spec.ClaimRef = pv.Spec.ClaimRef
	kept.Volume.Status.LastPhaseTransitionTime = pv.Status.LastPhaseTransitionTime
	return saveClaimed(filepath.Join(r.config.DataDir, bindingsDir, filepath.Base(pv.Name)+".json"), kept)
}

// bindings returns the volumes that saveBinding has recorded.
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
