package features

import (
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
)

func TestP15CertificateThatIsNotRenewedSetsACondition(t *testing.T) {
	const day = 24 * time.Hour
	synctest.Test(t, func(t *testing.T) {
		expires := time.Now().Add(10 * day)
		feature := reportCertificate(func() time.Time { return expires })
		expectAfter := func(d time.Duration, conditions int, when string) {
			time.Sleep(d)
			var status corev1.NodeStatus
			feature.NodeStatus(&status)
			if len(status.Conditions) != conditions {
				t.Errorf("%s: the conditions are %+v", when, status.Conditions)
			}
		}
		expectAfter(time.Minute, 0, "the agent has just started")
		expectAfter(5*time.Minute, 1, "it has not renewed")
		expires = time.Now().Add(90 * day)
		expectAfter(59*day, 0, "the renewal is two weeks late")
		expectAfter(2*day, 1, "it is later still")
	})
}
