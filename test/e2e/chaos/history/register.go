package history

import (
	"fmt"
	"math"
	"time"

	"github.com/anishathalye/porcupine"
)

// searchTimeout limits the search for a valid order of all operations. That takes milliseconds, unless there is no such
// order.
const searchTimeout = time.Minute

// operation reads or sets the register, whose value is the active generation.
type operation struct {
	write bool // true for an activation, false for a read
	value int
}

// register is the model that reads are checked against: each activation sets a higher generation than the last, and a
// read returns the generation that was set last.
var register = porcupine.Model{
	Init: func() any { return 0 },
	Step: func(state, input, _ any) (bool, any) {
		current := state.(int)
		op := input.(operation)
		if op.write {
			return op.value > current, op.value
		}
		return op.value == current, current
	},
	DescribeOperation: func(input, _ any) string {
		op := input.(operation)
		if op.write {
			return fmt.Sprintf("activate %d", op.value)
		}
		return fmt.Sprintf("read %d", op.value)
	},
}

// CheckLinearizability returns an error if no order of activations and reads explains the results of Linear reads.
func (h *History) CheckLinearizability() error {
	switch porcupine.CheckOperationsTimeout(register, h.operations(), searchTimeout) {
	case porcupine.Illegal:
		return fmt.Errorf("linearizable reads: no order of activations explains what was read; " +
			"linearizability.html shows the longest order that does")
	case porcupine.Unknown:
		return fmt.Errorf("linearizable reads: undecided after %s", searchTimeout)
	}
	return nil
}

// Visualize writes an HTML page that shows the search for a valid order.
func (h *History) Visualize(path string) error {
	_, info := porcupine.CheckOperationsVerbose(register, h.operations(), searchTimeout)
	return porcupine.VisualizePath(register, info, path)
}

// operations returns the Linear reads and the activations. The exact time of an activation is unknown. It lies between
// the push and the first response that shows this commit or a later one. Commits that no client saw are omitted: the
// cluster may have skipped them.
func (h *History) operations() []porcupine.Operation {
	clients := map[string]int{}
	var ops []porcupine.Operation
	for i := range h.Reads {
		r := &h.Reads[i]
		if r.Level != Linear {
			continue
		}
		if _, known := clients[r.Client]; !known {
			clients[r.Client] = len(clients)
		}
		ops = append(ops, porcupine.Operation{
			ClientId: clients[r.Client],
			Input:    operation{value: r.Generation()},
			Call:     int64(r.Began),
			Return:   int64(r.Ended),
		})
	}
	seen := h.firstSeen()
	done := time.Duration(math.MaxInt64)
	for n := len(h.Pushes) - 1; n > 0; n-- {
		at, ok := seen[n]
		if !ok {
			continue
		}
		done = min(done, at)
		ops = append(ops, porcupine.Operation{
			ClientId: len(clients),
			Input:    operation{write: true, value: n},
			Call:     int64(h.Pushes[n].Began),
			Return:   int64(done),
		})
	}
	return ops
}

// firstSeen returns when a client first saw each generation.
func (h *History) firstSeen() map[int]time.Duration {
	first := map[int]time.Duration{}
	record := func(generation int, at time.Duration) {
		if earlier, ok := first[generation]; !ok || at < earlier {
			first[generation] = at
		}
	}
	for i := range h.Reads {
		record(h.Reads[i].Generation(), h.Reads[i].Ended)
	}
	for e := range h.events() {
		if e.Generation >= 0 && e.Type != "DELETED" {
			record(e.Generation, e.At)
		}
	}
	return first
}
