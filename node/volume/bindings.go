package volume

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

// bindingsDir, in the data directory, holds a file for each Git-declared volume that a Pod has mounted here. The file
// outlives the Pod. If the cluster's state is lost and recreated from Git, this file is the only record of which claim
// the volume was bound to.
const bindingsDir = "bindings"

// Bindings records which claim each volume was last bound to.
type Bindings struct{ dir string }

// NewBindings returns the bindings in a data directory.
func NewBindings(dataDir string) Bindings { return Bindings{dir: filepath.Join(dataDir, bindingsDir)} }

// file returns the file for a volume's binding. Bindings of provisioned volumes go into a subdirectory that list skips,
// because the engine already lists those volumes.
func (b Bindings) file(pv *corev1.PersistentVolume) string {
	dir := b.dir
	if provision.IsProvisionedVolume(pv) {
		dir = filepath.Join(dir, "drivers")
	}
	return filepath.Join(dir, filepath.Base(pv.Name)+".json")
}

// save records the claim that a volume is bound to. It skips local volumes, which store their claim with their data.
func (b Bindings) save(pv *corev1.PersistentVolume) error {
	if pv.Spec.ClaimRef == nil || provision.IsProvisionedVolume(pv) && pv.Spec.CSI.Driver == provision.LocalVolumes {
		return nil
	}
	var record claimRecord
	record.Volume.Name = pv.Name
	record.Volume.Spec.ClaimRef = pv.Spec.ClaimRef
	record.Volume.Annotations = pv.Annotations
	record.Volume.Status.LastPhaseTransitionTime = pv.Status.LastPhaseTransitionTime
	return writeClaimRecord(b.file(pv), record)
}

// WithLastClaim returns a driver's volume with the claim that it was last mounted for. The volume's labels are
// immutable, so they still name its first claim.
func (b Bindings) WithLastClaim(labelled *corev1.PersistentVolume) corev1.PersistentVolume {
	pv := *labelled
	if record, err := readClaimRecord(b.file(labelled)); err == nil && record.Volume.Name != "" {
		pv.Annotations, pv.Spec.ClaimRef = record.Volume.Annotations, record.Volume.Spec.ClaimRef
		pv.Status.LastPhaseTransitionTime = record.Volume.Status.LastPhaseTransitionTime
	}
	return pv
}

// list returns the Git-declared volumes that save has recorded.
func (b Bindings) list() (volumes []corev1.PersistentVolume, err error) {
	files, err := filepath.Glob(filepath.Join(b.dir, "*.json"))
	for _, file := range files {
		record, readErr := readClaimRecord(file)
		if readErr != nil {
			err = errors.Join(err, fmt.Errorf("read %s: %w", file, readErr))
			continue
		}
		volumes = append(volumes, record.Volume)
	}
	return volumes, err
}

// Remove deletes the binding of a volume.
func (b Bindings) Remove(pv *corev1.PersistentVolume) error { return os.RemoveAll(b.file(pv)) }

// RemoveAll deletes all bindings.
func (b Bindings) RemoveAll() error { return os.RemoveAll(b.dir) }
