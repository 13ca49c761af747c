package health

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Symptom is a problem that an object shows in its own status. The checks start from it. So does a client that has
// listed the objects, because its server may be too old to report health.
type Symptom struct {
	State    State
	Reason   string
	Summary  string // follows the object's name in a sentence
	Detail   string // the message in the object's status; may be ""
	Since    time.Time
	Advisory bool
}

// verdict returns the verdict for a subject that has the symptom. name is what the text calls the subject.
func (s *Symptom) verdict(subject Ref, name string) verdict {
	v := newVerdict(subject, s.State, s.Reason, withDetail(name+" "+s.Summary, s.Detail), describeCommand(subject))
	v.Since, v.Advisory = s.Since, s.Advisory
	return v
}

// degradedBy returns the symptom that a condition describes.
func degradedBy(c *metav1.Condition, reason, summary string) *Symptom {
	return &Symptom{
		State:   Degraded,
		Reason:  reason,
		Summary: summary,
		Detail:  c.Message,
		Since:   c.LastTransitionTime.Time,
	}
}
