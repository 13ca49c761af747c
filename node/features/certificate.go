package features

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/hook"
)

const (
	// certificateWarning is reached only if renewals fail for 15 days: they begin 45 days before the expiry.
	certificateWarning = 30 * 24 * time.Hour
	// renewalGrace lets an agent that was stopped for long renew its certificate first.
	renewalGrace = 5 * time.Minute
)

// reportCertificate sets a condition while the node's certificate is too old, whatever keeps it from being renewed.
func reportCertificate(expires func() time.Time) hook.Feature {
	if expires == nil {
		return hook.Feature{}
	}
	started := time.Now()
	return hook.Feature{NodeStatus: func(s *corev1.NodeStatus) {
		if time.Until(expires()) > certificateWarning || time.Since(started) < renewalGrace {
			return
		}
		s.Conditions = append(s.Conditions, corev1.NodeCondition{
			Type:   "CertificateExpiring",
			Status: corev1.ConditionTrue,
			Reason: "RenewalOverdue",
			Message: "the agent's certificate has not been renewed, and expires on " +
				expires().UTC().Format(time.DateOnly) + ": see the agent's log",
		})
	}}
}
