package node

import (
	"context"
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

func (c *cluster) abortData() {
	var pv corev1.PersistentVolume
	pv.Name = "pv"
	pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: dataClaim.Namespace, Name: dataClaim.Name}
	c.engine.AbortVolume(pv)
}

func TestVolumeRepairRestartsOnlyItsUsers(t *testing.T) {
	for event, outcome := range map[string]error{"VolumeRepaired": nil, "VolumeRepairFailed": errors.New("damaged")} {
		inCluster(t, func(c *cluster) {
			c.startDatabase(func(*corev1.Pod) {})
			c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
				if call.Method != "RepairVolume" {
					return nil
				}
				c.wantCalls("StopContainer", "db")
				return outcome
			})
			c.abortData()
			c.advance(firstRepairDelay)
			c.wantStatus("uid-db", "Running app#1:Ready")
			c.wantStatus("uid-web", "Running app#0:Ready")
			c.wantEvent("n1", event)
		})
	}
}

func TestP18VolumeRepairWaitsForAJob(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.startDatabase(withRestartPolicy(corev1.RestartPolicyNever))
		c.abortData()
		c.advance(time.Minute)
		c.wantCalls("StopContainer")
		c.wantCalls("RepairVolume")
		c.wantEvent("n1", "VolumeRepairFailed")
	})
}
