package state

import (
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// A ring that has grown in a busy minute shrinks afterwards, because each change keeps a superseded object in memory.
func TestRingCompactsOldChanges(t *testing.T) {
	r, began, version := newRing(), time.Now(), Version(0)
	add := func(n int, at time.Time) {
		for range n {
			version++
			r.append([]change{{version: version}}, at)
		}
	}
	add(4*ringMin, began)
	add(1, began.Add(ringAge-time.Second))
	if r.n != 4*ringMin+1 || r.floor != 0 {
		t.Errorf("%d changes after version %d are kept while the oldest is young, want all", r.n, r.floor)
	}
	add(1, began.Add(ringAge))
	if r.n != ringMin || r.floor != version-ringMin {
		t.Errorf("%d changes after version %d are kept, want %d after %d", r.n, r.floor, ringMin, version-ringMin)
	}
	if oldest, newest := r.at(0).version, r.at(r.n-1).version; oldest != r.floor+1 || newest != version {
		t.Errorf("changes %d to %d are kept, want %d to %d", oldest, newest, r.floor+1, version)
	}
}

// A burst is kept only as long as current readers may need it. Kept for a whole minute, it would take most of the
// memory.
func TestRingCompactsBurstSooner(t *testing.T) {
	r, began := newRing(), time.Now()
	burst := make([]change, ringMax)
	for i := range burst {
		burst[i].version = Version(i + 1)
	}
	r.append(burst, began)
	r.compact(began.Add(burstAge - time.Second))
	if r.n != len(burst) {
		t.Errorf("%d changes are kept during the burst, want all %d", r.n, len(burst))
	}
	r.compact(began.Add(burstAge))
	if r.n != ringAfterBurst || r.floor != Version(len(burst)-ringAfterBurst) {
		t.Errorf("%d changes after version %d are kept after the burst, want the newest %d",
			r.n, r.floor, ringAfterBurst)
	}
	r.compact(began.Add(ringAge))
	if r.n != ringMin {
		t.Errorf("%d changes are kept long after the burst, want %d", r.n, ringMin)
	}
}

func TestEmptyRingShrinks(t *testing.T) {
	r, began := newRing(), time.Now()
	for version := range Version(ringMin) {
		r.append([]change{{version: version + 1}}, began)
	}
	later := began.Add(ringMaxAge)
	r.compact(later)
	r.append([]change{{version: ringMin + 1}}, later)
	if len(r.slots) != ringStart || r.len() != 1 || r.at(0).version != ringMin+1 {
		t.Errorf("the ring has %d changes in %d slots", r.len(), len(r.slots))
	}
}

func TestRingOfAQuietKindEmpties(t *testing.T) {
	r, began := newRing(), time.Now()
	r.append([]change{{version: 1}, {version: 2}}, began)
	r.append([]change{{version: 3}}, began.Add(time.Minute))
	upToDate := &Feed[object.Object]{ring: r, after: 3}
	for _, step := range []struct {
		age  time.Duration
		want int
	}{{ringMaxAge - time.Second, 3}, {ringMaxAge, 1}, {ringMaxAge + time.Minute, 0}} {
		r.compact(began.Add(step.age))
		if r.n != step.want {
			t.Errorf("%d changes are kept after %v, want %d", r.n, step.age, step.want)
		}
	}
	if _, err := upToDate.Poll(nil); err != nil {
		t.Errorf("a reader that has seen every change gets %v", err)
	}
}
