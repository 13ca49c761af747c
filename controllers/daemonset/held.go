package daemonset

import (
	appsv1 "k8s.io/api/apps/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
)

// holdBack gives r.set its previous template if the one in Git has to wait for a Job. If there is no previous one, it
// writes the status and returns true: no Pod may start.
func (r *rollout) holdBack() (idle bool, err error) {
	held, previous, err := podcontrol.HeldTemplate(r.tx, r.set)
	if held == "" {
		return false, err
	}
	r.held = held
	set := *r.set
	if previous != nil {
		set.Spec.Template = *previous
		r.set = &set
		return false, nil
	}
	set.Status.ObservedGeneration = set.Generation
	set.Status.Conditions = []appsv1.DaemonSetCondition{r.progressing(&set)}
	r.tx.SetStatus(&set)
	return true, nil
}
