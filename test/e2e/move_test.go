//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// P13: whatever fails during a move, the database ends up on one node, with every acknowledged transaction. It moves
// back and forth between the node of `mainstay up` and an agent.
func TestP13MoveLosesNoTransactionInCrashes(t *testing.T) {
	t.Parallel()
	disk := testhost.NewDisk(t, 1<<30)
	f, home, agent := startDatabaseOnUp(t, disk)
	l := openLedger(t, f, agent)
	from, to := home, agent
	move := func(name string, start func(t *testing.T) (commit string)) {
		l.survives(t, name, func(t *testing.T) {
			f.converge(t, start(t))
			f.checkMoved(t, from, to)
		})
		from, to = to, from
	}
	crash := func(name string, step object.TaskStep, inject func(t *testing.T)) {
		move(name, func(t *testing.T) string {
			commit := f.commit(t, "drain "+from.name, drained(from))
			f.awaitMoveStep(t, to, step)
			inject(t)
			return commit
		})
	}
	restartAgent := func(t *testing.T) {
		agent.kill(t)
		f.startAgent(t, agent)
	}

	move("the destination's disk is full", func(t *testing.T) string {
		defer fillDisk(t, disk, 24<<20)()
		commit := f.commit(t, "drain "+from.name, drained(from))
		f.awaitMoveError(t, "full")
		l.checkComplete(t)
		return commit
	})
	crash("the source's agent is killed", object.StepFinish, restartAgent)
	crash("the destination's agent is killed", object.StepCopy, restartAgent)
	crash("the leader and the destination are killed", object.StepStop, func(t *testing.T) {
		f.kill(t)
		f.up(t)
	})
	crash("the store is lost", object.StepFinish, func(t *testing.T) {
		f.kill(t)
		f.mainstay(t, "reset", "--data-dir", f.data)
		f.up(t)
	})
	move("the link fails after a new nodeSelector", func(t *testing.T) string {
		to.drop(t, "tcp sport 7444 quota over 4 mbytes")
		defer to.stopDropping(t)
		const grace = "      terminationGracePeriodSeconds"
		selector := "      nodeSelector: {kubernetes.io/hostname: " + to.name + "}\n"
		pinned := strings.Replace(database, grace, selector+grace, 1)
		node := "{apiVersion: v1, kind: Node, metadata: {name: " + to.name + "}}\n"
		commit := f.commit(t, "select "+to.name, map[string]string{"db.yaml": pinned, "drained.yaml": node})
		f.awaitMoveError(t, "the peer has sent nothing")
		l.checkComplete(t)
		return commit
	})
}

// startDatabaseOnUp runs the database on the node of `mainstay up`, and adds an agent that has its data on a disk.
func startDatabaseOnUp(t *testing.T, disk *testhost.Disk) (f *fleet, home, agent *fleetNode) {
	f = &fleet{network: testhost.NewNetwork(t)}
	f.cluster = f.newHostCluster(t, f.network.Host(t))
	f.host.PostgresImage(t, "postgres:15")
	f.address = f.host.IP.String() + serverPort
	f.args = []string{"--listen", f.address, "--advertise", f.address}
	f.repo = filepath.Join(f.host.Dir, "repo")
	f.initRepository(t, map[string]string{"mainstay.yaml": defaultSettings()["mainstay.yaml"], "db.yaml": database})
	t.Cleanup(func() { f.stop(t) })
	f.up(t)
	f.converge(t, f.head(t))
	home = &fleetNode{cluster: f.cluster, name: "n1"}
	f.nodes = []*fleetNode{home}
	agent = f.addNodeAt(t, disk.Dir)
	agent.host.PostgresImage(t, "postgres:15")
	f.deploy(t, nil)
	return f, home, agent
}

// fillDisk leaves only some bytes of a disk free, until free is called.
func fillDisk(t *testing.T, disk *testhost.Disk, left int64) (free func()) {
	t.Helper()
	var stat unix.Statfs_t
	ballast, err := os.Create(filepath.Join(disk.Dir, "ballast"))
	if err := errors.Join(err, unix.Statfs(disk.Dir, &stat)); err != nil {
		t.Fatal(err)
	}
	defer ballast.Close()
	if err := unix.Fallocate(int(ballast.Fd()), 0, 0, int64(stat.Bavail)*stat.Bsize-left); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.Remove(ballast.Name()); err != nil {
			t.Error(err)
		}
	}
}

// awaitMoveError waits until the copy of the database has failed with an error that contains a text.
func (f *fleet) awaitMoveError(t *testing.T, text string) {
	t.Helper()
	f.awaitOutput(t, []string{f.bin, "get", "volumetasks"}, databaseClaim, text)
}

// awaitMoveStep waits until the database's move to a node has reached a step, or is complete.
func (f *fleet) awaitMoveStep(t *testing.T, to *fleetNode, step object.TaskStep) {
	t.Helper()
	steps := []object.TaskStep{object.StepCopy, object.StepWait, object.StepStop, object.StepFinish}
	eventually(t, fmt.Sprint("the move reaches the step ", step), func() error {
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
