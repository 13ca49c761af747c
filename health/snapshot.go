package health

import (
	"cmp"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/state"
)

// snapshot checks subjects when they are asked for, and remembers nothing of earlier versions of the store. So its
// results are the same on every server, and cost only as much as the subjects need.
type snapshot struct {
	*inputs
	isChecked map[Ref]bool
	recheckAt time.Time // when a result may change although no object does; zero for never
}

func newSnapshot(view state.Reader, now time.Time) *snapshot {
	s := &snapshot{isChecked: map[Ref]bool{}}
	s.inputs = &inputs{view: view, now: now, checks: map[Ref]*Check{}}
	s.onDemand = s.checkOnce
	return s
}

func (s *snapshot) checkOnce(subject Ref) {
	if s.isChecked[subject] {
		return
	}
	s.isChecked[subject] = true
	if subject.Host != "" {
		s.loadRoutes()
	}
	v := judge(s.inputs, subject)
	v.Subject = subject
	s.recheckAt = times.Sooner(s.recheckAt, v.recheckAt)
	if check := stamp(v.Check, nil, s.now); check != nil {
		s.checks[subject] = check
	}
}

// works reports whether a subject is Healthy, stopped on purpose, or has only a warning.
func (s *snapshot) works(subject Ref) bool {
	check := s.checkOf(subject)
	isWarning := check.Advisory
	if subject.Kind == kindService {
		// A LoadBalancer that has never been exposed still serves the cluster.
		isWarning = check.Reason == ReasonNotExposed && !s.hasLostExposure(subject)
	}
	return check.State.Compare(Suspended) <= 0 || isWarning
}

// hasRoute reports whether a subject is a Service that a route sends to.
func (s *snapshot) hasRoute(subject Ref) bool {
	if subject.Kind != kindService {
		return false
	}
	s.loadRoutes()
	return len(s.backends[subject]) > 0
}

// rootOf returns the check in which the problem of a subject begins.
func (s *snapshot) rootOf(subject Ref) *Check {
	check := s.checkOf(subject)
	for queue, i := []Ref{subject}, 0; i < len(queue); i++ {
		for _, cause := range s.checkOf(queue[i]).DependsOn {
			queue = lists.AppendNew(queue, cause)
		}
	}
	path := (&Checks{checks: s.checks}).pathToRoot(cmp.Or(s.checks[subject], &check), nil)
	return path[len(path)-1]
}

// findingOf returns the finding that a subject is part of. It begins at a host if the problem affects one.
func (s *snapshot) findingOf(subject Ref) Finding {
	root := s.rootOf(subject).Subject
	s.loadRoutes()
	for host := range s.routes {
		s.rootOf(host)
	}
	for _, f := range (&Checks{checks: s.checks}).Report(nil).Findings {
		if f.Root == root {
			return f
		}
	}
	return Finding{}
}
