package claims

import (
	"context"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// setLineage sets the nodeproto.PodsResponse.Lineage of the last poll.
func (m *Manager) setLineage(volumes []corev1.PersistentVolume) {
	m.mu.Lock()
	m.lineage = volumes
	m.mu.Unlock()
	if len(volumes) > 0 {
		m.wake.Send()
	}
}

func (m *Manager) lastLineage() []corev1.PersistentVolume {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lineage
}

// storeLineage stores the seals and losses that the records of the node's volumes lack, so that a rebuild finds them.
func (m *Manager) storeLineage(ctx context.Context, records []corev1.PersistentVolume) error {
	var errs []error
	for _, given := range m.lastLineage() {
		i := slices.IndexFunc(records, func(record corev1.PersistentVolume) bool { return record.Name == given.Name })
		if i < 0 {
			continue
		}
		losses := lineage.Losses(&given)
		if lineage.AddLosses(records[i].DeepCopy(), losses...) {
			errs = append(errs, m.rt.RecordDataLosses(ctx, given.Name, losses))
		}
		errs = append(errs, m.storeSeal(ctx, &records[i], &given))
	}
	return errors.Join(errs...)
}

func (m *Manager) storeSeal(ctx context.Context, record, given *corev1.PersistentVolume) error {
	successor := given.Annotations[object.ReplacedByAnnotation]
	if successor == "" || successor == record.Annotations[object.ReplacedByAnnotation] {
		return nil
	}
	err := m.rt.SealVolume(ctx, given, successor)
	if errors.Is(err, runtime.ErrVolumeInUse) || errors.Is(err, runtime.ErrSealOutdated) {
		return nil // Its old Pod is still stopping, or it has been bound again.
	}
	return err
}
