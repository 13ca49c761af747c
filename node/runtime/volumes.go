package runtime

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// Volumes is the part of a Runtime that manages volumes which outlive Pods. StartContainer creates them. Only
// EraseVolume deletes their data: the data survives when a Pod is removed or no server mentions the volume.
type Volumes interface {
	// Volumes lists the volumes whose data is on this node, with their current capacity. It also lists every
	// Git-declared volume that was ever mounted here, with at least its claim and the time of binding. If some volumes
	// cannot be read, it returns the remaining volumes and an error.
	Volumes(ctx context.Context) ([]corev1.PersistentVolume, error)

	// ProtectVolumes keeps the engine's prune commands from deleting volumes that no Pod uses.
	ProtectVolumes(ctx context.Context) error

	// GrowVolume enlarges a volume to at least size, and returns its current capacity. If the volume cannot grow while
	// it is in use, the capacity is unchanged, and the next container start enlarges it.
	GrowVolume(ctx context.Context, name string, size resource.Quantity) (resource.Quantity, error)

	// RepairableVolumes returns the volumes that a failed write has made read-only, and whose disk has room again.
	RepairableVolumes() []corev1.PersistentVolume

	// RepairVolume makes such a volume writable again. No container may run with it.
	RepairVolume(ctx context.Context, name string) error

	// EraseVolume deletes a volume and its data permanently. The error is ErrVolumeInUse if a container uses it. It
	// does nothing if there is no such volume.
	EraseVolume(ctx context.Context, name string) error
}

// ErrVolumeInUse is returned by EraseVolume while a container uses the volume.
var ErrVolumeInUse = errors.New("the volume is still in use by a container")

// WaitError is wrapped in an error of EnsureSandbox or StartContainer if the Pod must wait for somebody else.
// A Pod that waits for a built image has no Reason.
type WaitError struct {
	Reason  string // object.WaitingForTakeover, object.RequestingVolume, hostport.InUse or WaitingForFile
	Message string

	ServedByCompose bool // see dockeropts.ServedByCompose
}

func (e *WaitError) Error() string { return e.Message }

// WaitingForFile is the reason of a WaitError for a mounted path that a person must put on the node.
const WaitingForFile = "WaitingForFile"

// MountError is returned by StartContainer if a volume of the Pod cannot be mounted.
type MountError struct {
	Volume string // name of the volume in the Pod's spec
	Err    error
}

func (e *MountError) Error() string {
	return fmt.Sprintf("MountVolume.SetUp failed for volume %q : %v", e.Volume, e.Err) // the kubelet's words
}

func (e *MountError) Unwrap() error { return e.Err }
