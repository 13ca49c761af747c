package routing

import (
	corev1 "k8s.io/api/core/v1"
)

// recordCondition asks a subscriber for its condition, after an Apply.
func (f *Follower) recordCondition(r Subscriber) {
	if r.Condition == nil {
		return
	}
	current := r.Condition()
	f.mu.Lock()
	previous := f.conditions[r.Name]
	f.conditions[r.Name] = current
	f.mu.Unlock()
	if current.Message != previous.Message {
		f.cfg.OnProblemChange()
	}
}

// Conditions returns the subscribers' conditions that have a message.
func (f *Follower) Conditions() (all []corev1.NodeCondition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.cfg.Subscribers {
		if c := f.conditions[r.Name]; c.Message != "" {
			c.Status = corev1.ConditionTrue
			all = append(all, c)
		}
	}
	return all
}
