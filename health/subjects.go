package health

import (
	"reflect"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/state"
)

// subjects holds the results of the checks, and knows which to repeat.
type subjects struct {
	entries  map[Ref]*entry
	checks   map[Ref]*Check       // the results that are not Healthy
	watchers map[Ref]map[Ref]bool // for each object or subject, the subjects whose checks have read it
	routes   map[Ref]*route
	backends map[Ref][]backend
	timers   map[Ref]time.Time // when to repeat a check although nothing has changed
	nextDue  time.Time         // no timer is earlier; zero if there is none

	baselines object.BaselineCache
}

type entry struct {
	history
	watched []Ref
}

func newSubjects() subjects {
	return subjects{
		entries:  map[Ref]*entry{},
		checks:   map[Ref]*Check{},
		watchers: map[Ref]map[Ref]bool{},
		timers:   map[Ref]time.Time{},
	}
}

// The stages of a round. A check reads only the results of earlier stages.
const (
	stageWorkloads = iota // and everything else
	stageServices
	stageHosts
	stages
)

func stageOf(subject Ref) int {
	switch {
	case subject.Host != "":
		return stageHosts
	case subject.Kind == kindService:
		return stageServices
	}
	return stageWorkloads
}

func (s *subjects) isDue(now time.Time) bool { return !s.nextDue.IsZero() && !now.Before(s.nextDue) }

// addKnown adds the subjects of earlier rounds, which may have been deleted since.
func (s *subjects) addKnown(changes *changeSet) {
	for subject := range s.entries {
		changes.subjects[subject] = true
	}
}

// check repeats the checks that are affected by changes, or due. It reports whether any result has changed.
func (s *subjects) check(view state.Reader, changes *changeSet, now time.Time) (changed bool) {
	pending := changes.subjects
	if changes.routes {
		s.updateRoutes(view, pending)
	}
	s.addDue(pending, now)
	for ref := range changes.read {
		s.addWatchers(pending, ref)
	}
	in := &inputs{view: view, now: now, checks: s.checks, baselines: &s.baselines}
	in.routes, in.backends = s.routes, s.backends
	for stage := range stages {
		var results []Ref // those that have changed
		for subject := range pending {
			if stageOf(subject) == stage && s.checkOne(in, subject) {
				results = append(results, subject)
			}
		}
		for _, subject := range results {
			changed = true
			s.addWatchers(pending, subject)
		}
	}
	s.excusePlannedStops(pending)
	return changed
}

// updateRoutes reads the hosts again. They all become pending, because they also depend on the cluster's settings.
func (s *subjects) updateRoutes(view state.Reader, pending map[Ref]bool) {
	previous := s.routes
	s.routes = routesOf(view)
	s.backends = backendsByService(s.routes)
	for _, routes := range []map[Ref]*route{previous, s.routes} {
		for host, r := range routes {
			pending[host] = true
			for _, service := range r.services {
				pending[service] = true
			}
			certificate := certificateOf(host)
			if s.checks[certificate] != nil || !reflect.DeepEqual(previous[host], s.routes[host]) {
				pending[certificate] = true
			}
		}
	}
}

func (s *subjects) addDue(pending map[Ref]bool, now time.Time) {
	if !s.isDue(now) {
		return
	}
	s.nextDue = time.Time{}
	for subject, due := range s.timers {
		if now.Before(due) {
			s.nextDue = times.Sooner(s.nextDue, due)
		} else {
			pending[subject] = true
		}
	}
}

func (s *subjects) addWatchers(pending map[Ref]bool, ref Ref) {
	for watcher := range s.watchers[ref] {
		pending[watcher] = true
	}
}

// checkOne repeats one check, and reports whether its result has changed.
func (s *subjects) checkOne(in *inputs, subject Ref) (changed bool) {
	e := s.entries[subject]
	if e == nil {
		e = &entry{}
	}
	previous := e.check
	needsHistory := false
	if dampsFlapping(subject) {
		if obj := objectOf(in.view, subject); obj == nil {
			e.history = history{}
		} else {
			e.history, needsHistory = e.withSpec(specOf(in.view, obj)), true
		}
	}
	in.past, in.watched = e.history, nil
	v := judge(in, subject)
	v.Subject = subject
	e.history = e.next(v, in.now)
	if e.check != nil {
		setComposeName(in.view, e.check)
	}
	s.setWatched(subject, e, in.watched)
	s.setTimer(subject, e.recheckAt)

	s.entries[subject], s.checks[subject] = e, e.check
	if e.check == nil {
		delete(s.checks, subject)
		if !needsHistory && len(e.watched) == 0 && e.recheckAt.IsZero() {
			delete(s.entries, subject)
		}
	}
	return !reflect.DeepEqual(previous, e.check)
}

func (s *subjects) setWatched(subject Ref, e *entry, watched []Ref) {
	for _, ref := range e.watched {
		delete(s.watchers[ref], subject)
		if len(s.watchers[ref]) == 0 {
			delete(s.watchers, ref)
		}
	}
	for _, ref := range watched {
		if s.watchers[ref] == nil {
			s.watchers[ref] = map[Ref]bool{}
		}
		s.watchers[ref][subject] = true
	}
	e.watched = watched
}

func (s *subjects) setTimer(subject Ref, due time.Time) {
	if due.IsZero() {
		delete(s.timers, subject)
		return
	}
	s.timers[subject] = due
	s.nextDue = times.Sooner(s.nextDue, due)
}
