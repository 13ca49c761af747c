package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

// repairBackoff delays the next attempt after a repair has failed. Each one restarts Pods that may still serve reads.
var repairBackoff = backoff.Exponential{First: time.Minute, Max: 24 * time.Hour}

type failedRepair struct {
	at    time.Time
	delay time.Duration
}

// runVolumeRepair repairs the volumes that a full disk has left read-only, until ctx is done.
func (a *agent) runVolumeRepair(ctx context.Context) error {
	failed := map[string]failedRepair{}
	for backoff.Sleep(ctx, volumeCheckInterval) {
		for _, pv := range a.cfg.Runtime.RepairableVolumes() {
			last := failed[pv.Name]
			if time.Since(last.at) < last.delay {
				continue
			}
			delete(failed, pv.Name)
			if !a.repairVolume(ctx, &pv) {
				failed[pv.Name] = failedRepair{at: time.Now(), delay: repairBackoff.Next(last.delay)}
			}
		}
	}
	return nil
}

// repairVolume makes one attempt, records the outcome, and reports whether it has succeeded.
func (a *agent) repairVolume(ctx context.Context, pv *corev1.PersistentVolume) bool {
	if err := a.repairWithPodsStopped(ctx, pv); err != nil {
		a.cfg.Log.Warn("cannot repair a read-only volume", "volume", pv.Name, "err", err)
		a.deps.recorder.nodeEvent(corev1.EventTypeWarning, "VolumeRepairFailed",
			fmt.Sprintf("Volume %s stays read-only: %v", pv.Name, err))
		return false
	}
	a.cfg.Log.Info("read-only volume repaired", "volume", pv.Name)
	a.deps.recorder.nodeEvent(corev1.EventTypeNormal, "VolumeRepaired",
		fmt.Sprintf("Checked volume %s, which a failed write had made read-only, and mounted it again", pv.Name))
	return true
}

func (a *agent) repairWithPodsStopped(ctx context.Context, pv *corev1.PersistentVolume) error {
	var claim types.NamespacedName
	if ref := pv.Spec.ClaimRef; ref != nil {
		claim = types.NamespacedName{Namespace: ref.Namespace, Name: ref.Name}
	}
	for _, w := range a.allWorkers() {
		pod := w.snapshot()
		runsOnce := pod.Spec.RestartPolicy != corev1.RestartPolicyAlways && len(runningIDs(pod)) > 0
		if runsOnce && provision.UsesClaim(pod, claim) {
			return errors.New("it is in use by a Pod that would not start again, which must finish first")
		}
	}
	restart, err := a.stopPodsForCopy(ctx, claim)
	if err != nil {
		return err
	}
	defer restart()
	return a.cfg.Runtime.RepairVolume(ctx, pv.Name)
}
