package statefulset

import (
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
	r.status.ObservedGeneration = set.Generation
	r.judgeProgress()
	set.Status = *r.status
	r.tx.SetStatus(&set)
	return true, nil
}
