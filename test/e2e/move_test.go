//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// P13: whatever fails during a move, the database ends up on one node, with every acknowledged transaction.
func TestP13MoveLosesNoTransactionInCrashes(t *testing.T) {
	t.Parallel()
	f := newServer(t, defaultSettings())
	from, to := f.startDatabaseOnFirstOfTwo(t, database)
	l := openLedger(t, f, to)
	restart := func(t *testing.T, m *fleetNode) {
		m.kill(t)
		f.startAgent(t, m)
	}
	for _, fault := range []struct {
		name   string
		step   object.TaskStep
		inject func(t *testing.T)
	}{
		{"the destination's agent is killed", object.StepCopy, func(t *testing.T) { restart(t, to) }},
		{"the source's agent is killed", object.StepFinish, func(t *testing.T) { restart(t, from) }},
		{"the leader is killed", object.StepStop, func(t *testing.T) {
			f.kill(t)
			f.startServer(t)
		}},
		{"the store is lost", object.StepFinish, func(t *testing.T) {
			f.kill(t)
			f.mainstay(t, "reset", "--data-dir", f.data)
			f.startServer(t)
		}},
	} {
		l.survives(t, fault.name, func(t *testing.T) {
			commit := f.commit(t, "drain "+from.name, drained(from))
			f.awaitMoveStep(t, to, fault.step)
			fault.inject(t)
			f.converge(t, commit)
			f.checkMoved(t, from, to)
		})
		from, to = to, from
	}
}

// awaitMoveStep waits until the database's move to a node has reached a step, or is complete.
func (f *fleet) awaitMoveStep(t *testing.T, to *fleetNode, step object.TaskStep) {
	t.Helper()
	steps := []object.TaskStep{object.StepCopy, object.StepWait, object.StepStop, object.StepFinish}
	f.eventually(t, fmt.Sprint("the move reaches the step ", step), func() error {
		out, err := f.try("get", "volumetasks", object.VolumeTaskName(object.TaskMove, databaseClaim), "-o", "json")
		var task object.VolumeTask
		if err == nil && json.Unmarshal([]byte(out), &task) == nil {
			if slices.Index(steps, task.Spec.Step) < slices.Index(steps, step) {
				return errors.New(out)
			}
			return nil
		}
		table, err := f.try("get", "pv")
		return errors.Join(err, findLine(table, "Bound", "on "+to.name))
	})
}
