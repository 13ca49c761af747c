package daemonset

import (
	appsv1 "k8s.io/api/apps/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
)

// applyHold substitutes the previous template in r.set if the template in Git has to wait. If there is no
// previous template, it writes the status and returns true: no Pod may start.
func (r *daemonSetSync) applyHold() (idle bool, err error) {
	reason, previous, err := podcontrol.HeldTemplate(r.Tx, r.set)
	if reason == "" {
		return false, err
	}
	r.HeldReason = reason
	set := *r.set
	if previous != nil {
		set.Spec.Template = *previous
		r.set = &set
		return false, nil
	}
	set.Status.ObservedGeneration = set.Generation
	set.Status.Conditions = []appsv1.DaemonSetCondition{r.progressingCondition(&set)}
	r.Tx.SetStatus(&set)
	return true, nil
}
