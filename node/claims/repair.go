package claims

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// repairBackoff delays the next attempt after a repair has failed. Each one restarts Pods that may still serve reads.
var repairBackoff = backoff.Exponential{First: time.Minute, Max: 24 * time.Hour}

type failedRepair struct {
	at    time.Time
	delay time.Duration
}

// runVolumeRepair repairs the volumes that a full disk has left read-only, until ctx is done.
func (m *Manager) runVolumeRepair(ctx context.Context) error {
	failed := map[string]failedRepair{}
	for m.checked.Wait(ctx) {
		for _, pv := range m.rt.RepairableVolumes() {
			last := failed[pv.Name]
			if time.Since(last.at) < last.delay {
				continue
			}
			delete(failed, pv.Name)
			if !m.repairVolume(ctx, &pv) {
				failed[pv.Name] = failedRepair{at: time.Now(), delay: repairBackoff.Next(last.delay)}
			}
		}
	}
	return nil
}

// repairVolume makes one attempt, records the outcome, and reports whether it has succeeded.
func (m *Manager) repairVolume(ctx context.Context, pv *corev1.PersistentVolume) bool {
	if err := m.repairWithPodsStopped(ctx, pv); err != nil {
		m.node.Log.Warn("cannot repair a read-only volume", "volume", pv.Name, "err", err)
		m.node.Events.NodeEvent(corev1.EventTypeWarning, "VolumeRepairFailed",
			fmt.Sprintf("Volume %s stays read-only: %v", pv.Name, err))
		return false
	}
	m.node.Log.Info("read-only volume repaired", "volume", pv.Name)
	m.node.Events.NodeEvent(corev1.EventTypeNormal, "VolumeRepaired",
		fmt.Sprintf("Checked volume %s, which a failed write had made read-only, and mounted it again", pv.Name))
	return true
}

func (m *Manager) repairWithPodsStopped(ctx context.Context, pv *corev1.PersistentVolume) error {
	var claim types.NamespacedName
	if ref := pv.Spec.ClaimRef; ref != nil {
		claim = types.NamespacedName{Namespace: ref.Namespace, Name: ref.Name}
	}
	for _, pod := range m.node.Pods() {
		runsOnce := pod.Spec.RestartPolicy != corev1.RestartPolicyAlways && len(runtime.RunningIDs(pod.Pod)) > 0
		if runsOnce && provision.UsesClaim(pod.Pod, claim) {
			return errors.New("it is in use by a Pod that would not start again, which must finish first")
		}
	}
	restart, err := m.node.StopPods(ctx, claim)
	if err != nil {
		return err
	}
	defer restart()
	return m.rt.RepairVolume(ctx, pv.Name)
}
