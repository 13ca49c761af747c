package engine

import (
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestInspectCacheInvalidation(t *testing.T) {
	type step = func(m *inspectCache)
	listen := func(m *inspectCache) { m.FollowEvents() }
	listenForAMoment := func(m *inspectCache) { m.FollowEvents()() }
	event := func(m *inspectCache) { m.Invalidate("a") }
	removed := func(m *inspectCache) { m.Retain(map[string]bool{"b": true}) }
	read := func(state runtime.State) step {
		return func(m *inspectCache) { m.SetDetails("a", m.Generation("a"), state, runtime.Container{State: state}) }
	}
	readDuringAnEvent := func(m *inspectCache) {
		before := m.Generation("a")
		event(m)
		m.SetDetails("a", before, runtime.Exited, runtime.Container{State: runtime.Exited})
	}
	const running, exited, created = runtime.Running, runtime.Exited, runtime.Created
	for name, tc := range map[string]struct {
		steps  []step
		listed runtime.State // the container's state in the next list
		later  time.Duration // when that list comes
		want   bool
	}{
		"running, without events":       {steps: []step{read(running)}, listed: running},
		"running, with events":          {steps: []step{listen, read(running)}, listed: running, want: true},
		"running, for too long":         {steps: []step{listen, read(running)}, listed: running, later: 2 * CacheTTL},
		"running, after the events":     {steps: []step{listenForAMoment, read(running)}, listed: running},
		"exited":                        {steps: []step{read(exited)}, listed: exited, later: time.Hour, want: true},
		"exited, and restarted":         {steps: []step{read(exited)}, listed: running},
		"an event came":                 {steps: []step{read(exited), event}, listed: exited},
		"an event came during the read": {steps: []step{readDuringAnEvent}, listed: exited},
		"created":                       {steps: []step{listen, read(created)}, listed: created},
		"gone":                          {steps: []step{read(exited), removed}, listed: exited},
	} {
		t.Run(name, func(t *testing.T) {
			m := newInspectCache()
			for _, do := range tc.steps {
				do(m)
			}
			if _, got := m.Details("a", tc.listed, CacheTTL-tc.later); got != tc.want {
				t.Errorf("still valid: %v, want %v", got, tc.want)
			}
		})
	}
}

func TestInspectCacheKeepsStartingContainers(t *testing.T) {
	m := newInspectCache()
	done := m.MarkStarting("a")
	m.Retain(map[string]bool{}) // the list was read before the container was created
	if !m.IsStarting("a") {
		t.Error("a container was forgotten while it was being started")
	}
	done()
	if m.IsStarting("a") {
		t.Error("the container still counts as being started")
	}
}
