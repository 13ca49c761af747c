package node

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// showing returns a look at a Pod with one container in that state.
func showing(state runtime.State) runtime.Pod {
	return runtime.Pod{Containers: []runtime.Container{{ID: "id0", State: state}}}
}

func TestOnlyLooksThatDifferWakeTheWorker(t *testing.T) {
	v := &view{}
	for i, tc := range []struct {
		state runtime.State
		news  bool
	}{
		{runtime.Running, true},
		{runtime.Running, false},
		{runtime.Exited, true},
		{runtime.Exited, false},
	} {
		if news := v.show(uint64(i+1), showing(tc.state)); news != tc.news {
			t.Errorf("look %d is news: %v, want %v", i+1, news, tc.news)
		}
		if got, ok := v.take(); !ok || got.Containers[0].State != tc.state {
			t.Errorf("look %d was taken as %+v, %v", i+1, got, ok)
		}
		if _, again := v.take(); again {
			t.Errorf("look %d was taken twice", i+1)
		}
	}
}

// A worker that has just started a container must not trust a look that began earlier, or it would start another one.
func TestLooksFromBeforeTheLastStepAreIgnored(t *testing.T) {
	v := &view{}
	v.show(1, showing(runtime.Running))
	v.take()
	v.show(2, showing(runtime.Running))
	v.expire(4)
	if _, ok := v.take(); ok {
		t.Error("a look that came before the step was taken after it")
	}
	if v.show(3, showing(runtime.Exited)) {
		t.Error("a look that began before the step woke the worker")
	}
	if _, ok := v.take(); ok {
		t.Error("a look that began before the step was taken")
	}
	v.expire(2) // an event that was overtaken by the step
	if v.show(3, showing(runtime.Exited)) {
		t.Error("an older event brought an expired look back")
	}
	if !v.show(4, showing(runtime.Running)) {
		t.Error("the first look after the step is no news, but the worker waits for it")
	}
	if _, ok := v.take(); !ok {
		t.Error("the first look after the step was not taken")
	}
}

func TestEachChangeOfAContainerIsNews(t *testing.T) {
	first := runtime.Container{ID: "id0", State: runtime.Running, Started: t0}
	for name, change := range map[string]func(*runtime.Pod){
		"sandbox":  func(p *runtime.Pod) { p.Sandbox.Running = true },
		"ID":       func(p *runtime.Pod) { p.Containers[0].ID = "id1" },
		"state":    func(p *runtime.Pod) { p.Containers[0].State = runtime.Paused },
		"start":    func(p *runtime.Pod) { p.Containers[0].Started = t0.Add(1) },
		"end":      func(p *runtime.Pod) { p.Containers[0].Finished = t0 },
		"code":     func(p *runtime.Pod) { p.Containers[0].ExitCode = 1 },
		"OOM kill": func(p *runtime.Pod) { p.Containers[0].OOMKilled = true },
		"limits":   func(p *runtime.Pod) { p.Containers[0].Altered = true },
		"message":  func(p *runtime.Pod) { p.Containers[0].Message = "m" },
	} {
		v := &view{}
		v.show(1, runtime.Pod{Containers: []runtime.Container{first}})
		v.take()
		p := runtime.Pod{Containers: []runtime.Container{first}}
		change(&p)
		if !v.show(2, p) {
			t.Errorf("a change of the %s is no news", name)
		}
	}
}

func TestStepsWaitForALookAfterTheHalt(t *testing.T) {
	v := &view{}
	if !v.clear() {
		t.Error("a new view forbids steps")
	}
	v.halt(2)
	v.show(1, showing(runtime.Running))
	v.take()
	if v.clear() {
		t.Error("an expired look ended the halt")
	}
	v.show(2, showing(runtime.Running))
	if v.clear() {
		t.Error("a look that was not taken ended the halt")
	}
	v.take()
	if !v.clear() {
		t.Error("the look that was awaited did not end the halt")
	}
}
