package state_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

var (
	keyA = state.Key{Namespace: "default", Name: "a"}
	keyB = state.Key{Namespace: "default", Name: "b"}
)

func TestCreateSetsMetadata(t *testing.T) {
	now := time.Unix(1_700_000_000, 999)
	s := statetest.Run(t, state.New(tables.Schema(), func() time.Time { return now }))
	named := pod("a", "")
	named.UID = "given"
	named.Generation = 7
	named.GenerateName = "ignored-"
	generated := pod("", "")
	generated.GenerateName = "web-"
	statetest.Update(t, s, func(tx *state.Txn) {
		tx.Create(named)
		tx.Create(generated)
		tx.Create(configMap("c", ""))
	})
	if !strings.HasPrefix(generated.Name, "web-") || len(generated.Name) != len("web-")+5 {
		t.Errorf("generated name %q, want web- and five characters", generated.Name)
	}
	a, _ := state.Get[*corev1.Pod](s.View(), keyA)
	if a.UID != "given" || a.Generation != 7 {
		t.Errorf("uid %q, generation %d; want those of the caller", a.UID, a.Generation)
	}
	b, _ := state.Get[*corev1.Pod](s.View(), state.KeyOf(generated))
	if b.UID == "" || b.Generation != 1 || !b.CreationTimestamp.Time.Equal(now.Truncate(time.Second)) {
		t.Errorf("uid %q, generation %d, created %v; want them set", b.UID, b.Generation, b.CreationTimestamp)
	}
	c, _ := state.Get[*corev1.ConfigMap](s.View(), state.Key{Namespace: "default", Name: "c"})
	if c.Generation != 0 {
		t.Errorf("generation %d of an object without a spec, want 0", c.Generation)
	}
}

// Update runs its function again on a newer snapshot, but not forever.
func TestUpdateConflictsOnFailedPrecondition(t *testing.T) {
	old := pod("a", "n0")
	old.ResourceVersion = "1"
	for name, write := range map[string]func(*state.Txn){
		"create an object that exists":       func(tx *state.Txn) { tx.Create(pod("a", "")) },
		"update an object that is missing":   func(tx *state.Txn) { tx.Update(pod("b", "")) },
		"update an old version":              func(tx *state.Txn) { tx.Update(old) },
		"delete an object that is missing":   func(tx *state.Txn) { tx.Delete(pod("b", "")) },
		"delete an old version":              func(tx *state.Txn) { tx.Delete(old) },
		"require an object that is missing":  func(tx *state.Txn) { tx.Require(pod("b", "")) },
		"require an old version":             func(tx *state.Txn) { tx.Require(old) },
		"set the status of a missing object": func(tx *state.Txn) { tx.SetStatus(pod("b", "")) },
		"set the status of another object":   func(tx *state.Txn) { tx.SetStatus(pod("a", "")) },
	} {
		t.Run(name, func(t *testing.T) {
			s := statetest.New(t, pod("a", "n1"))
			statetest.Update(t, s, func(tx *state.Txn) {
				a, _ := state.Get[*corev1.Pod](tx, keyA)
				a = a.DeepCopy()
				a.Spec.NodeName = "n2"
				tx.Update(a)
			})
			before := s.View().Version
			tries := 0
			_, err := s.Update(t.Context(), func(tx *state.Txn) error {
				tries++
				tx.Create(pod("beside", ""))
				write(tx)
				return nil
			})
			var conflict *state.ConflictError
			if !errors.Is(err, state.ErrConflict) || !errors.As(err, &conflict) || conflict.Kind != "Pod" {
				t.Errorf("err = %v, want a ConflictError about a Pod", err)
			}
			if tries != 8 || s.View().Version != before {
				t.Errorf("%d tries and version %d, want 8 and %d", tries, s.View().Version, before)
			}
		})
	}
}

func TestRequireConflictsOnConcurrentChange(t *testing.T) {
	s := statetest.New(t, configMap("a", "1"))
	tries := 0
	_, err := s.Update(t.Context(), func(tx *state.Txn) error {
		a, _ := state.Get[*corev1.ConfigMap](tx, keyA)
		tx.Require(a)
		tx.Create(configMap("b", "decided when a was "+a.Data["v"]))
		if tries++; tries == 1 { // after this transaction's snapshot and before its entry
			statetest.Update(t, s, func(tx *state.Txn) {
				a := a.DeepCopy()
				a.Data["v"] = "2"
				tx.Update(a)
			})
		}
		tx.Create(configMap("c", ""))
		if got := tx.Writes(); got != 2 {
			t.Errorf("%d writes, want 2: Require is none", got)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if b, _ := state.Get[*corev1.ConfigMap](s.View(), keyB); b.Data["v"] != "decided when a was 2" {
		t.Errorf("b = %q after %d tries, want a decision on the newer a", b.Data["v"], tries)
	}
}

func TestUpdateWritesNothingOnError(t *testing.T) {
	s := statetest.New(t)
	broken := errors.New("broken")
	_, err := s.Update(t.Context(), func(tx *state.Txn) error {
		tx.Create(configMap("a", ""))
		return broken
	})
	if !errors.Is(err, broken) || s.View().Version != 0 {
		t.Errorf("err = %v at version %d, want the function's error at 0", err, s.View().Version)
	}
}

func TestObjectSizeIsLimited(t *testing.T) {
	for size, want := range map[int]error{4 << 20: nil, 5 << 20: state.ErrTooLarge} {
		s := statetest.New(t)
		_, err := s.Update(t.Context(), func(tx *state.Txn) error {
			tx.Create(configMap("a", strings.Repeat("x", size)))
			return nil
		})
		if !errors.Is(err, want) {
			t.Errorf("%d MiB: %v, want %v", size>>20, err, want)
		}
	}
}

func TestTxnReadsItsOwnWrites(t *testing.T) {
	s := statetest.New(t, pod("a", ""), pod("b", "n1"))
	statetest.Update(t, s, func(tx *state.Txn) {
		onNode := func() (found []string) {
			for p := range state.ListBy(tx, tables.PodsByNode, "n1") {
				found = append(found, p.Name+" "+string(p.Status.Phase))
			}
			return found
		}
		a, _ := state.Get[*corev1.Pod](tx, keyA)
		a = a.DeepCopy()
		a.Spec.NodeName, a.Status.Phase = "n1", corev1.PodRunning
		tx.Update(a)
		tx.SetStatus(a)
		b, _ := state.Get[*corev1.Pod](tx, keyB)
		tx.Delete(b)
		if _, found := state.Get[*corev1.Pod](tx, keyB); found {
			t.Error("a deleted Pod is found")
		}
		if got, want := onNode(), []string{"a Running"}; !slices.Equal(got, want) {
			t.Errorf("on the node: %q, want %q", got, want)
		}
		again := pod("b", "n1")
		again.Status.Phase = corev1.PodFailed
		tx.Create(again)
		tx.Delete(a)
		if got, want := onNode(), []string{"b Failed"}; !slices.Equal(got, want) {
			t.Errorf("on the node after more writes: %q, want %q", got, want)
		}
	})
}

// Dozens of triggers list something for each change of a Pod.
func TestLoopsOverListsAllocateNothing(t *testing.T) {
	view := statetest.New(t, pod("a", "n1"), pod("b", "n1")).View()
	allocations := testing.AllocsPerRun(1000, func() {
		found := 0
		for range state.List[*corev1.Pod](view, "default") {
			found++
		}
		for range state.ListBy(view, tables.PodsByNode, "n1") {
			found++
		}
		if found != 4 {
			t.Fatalf("found %d Pods, want 4", found)
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations: are List and ListBy still inlined?", allocations)
	}
}

func TestEditAndPutChangeCopies(t *testing.T) {
	s := statetest.New(t)
	key := state.Key{Namespace: "default", Name: "settings"}
	count := func(m *corev1.ConfigMap) { m.Data = map[string]string{"calls": m.Data["calls"] + "x"} }
	statetest.Update(t, s, func(tx *state.Txn) {
		if state.Edit(tx, key, count) {
			t.Error("Edit finds a missing object")
		}
	})
	for range 2 {
		statetest.Update(t, s, func(tx *state.Txn) { state.Put(tx, key, count) })
	}
	if m, ok := state.Get[*corev1.ConfigMap](s.View(), key); !ok || m.Data["calls"] != "xx" {
		t.Errorf("after two calls of Put: %v", m)
	}
}
