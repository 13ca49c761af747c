package volumetask

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/treesync"
)

const (
	// smallRest is how many bytes a pass may send for the Pods to be stopped after it.
	smallRest = 32 << 20
	// maxLivePasses ends the step Copy for a volume that keeps changing.
	maxLivePasses = 6
)

// move performs a step of a Move. dir is the staged volume.
func (j *Job) move(ctx context.Context, dir string) (object.VolumeTaskStatus, error) {
	switch j.Task.Spec.Step {
	case object.StepCopy:
		return j.copyMost(ctx, dir)
	case object.StepFinish:
		return j.copyRest(ctx, dir)
	}
	_, err := j.pull(ctx, treesync.Pass{Dir: dir})
	return j.sizes(), err
}

// copyMost repeats passes until the rest is small, or no longer shrinks.
func (j *Job) copyMost(ctx context.Context, dir string) (object.VolumeTaskStatus, error) {
	pass := treesync.Pass{Dir: dir, Progress: j.Progress}
	for count, before := 1, int64(math.MaxInt64); ; count++ {
		p, err := j.pull(ctx, pass)
		if err != nil {
			return object.VolumeTaskStatus{TotalBytes: p.Total}, err
		}
		if p.Sent <= smallRest || p.Sent >= before || count == maxLivePasses {
			return p.status(), nil
		}
		before, pass.Progress = p.Sent, nil // progress does not go back
	}
}

// copyRest compares all of the sealed source with the copy, and publishes the copy.
func (j *Job) copyRest(ctx context.Context, dir string) (object.VolumeTaskStatus, error) {
	spec := &j.Task.Spec
	p, err := j.pull(ctx, treesync.Pass{Dir: dir, Thorough: true})
	switch {
	case err != nil:
		return j.sizes(), err
	case p.consistency != object.ConsistencyStopped:
		return j.sizes(), errors.New("node " + spec.SourceNode + " has not sealed its copy")
	case p.Unstable > 0:
		return j.sizes(), fmt.Errorf("volume %s changes although no Pod uses it: stop what writes to it on node %s",
			spec.Volume, spec.SourceNode)
	}
	return p.status(), j.publishCopy(ctx)
}

// sizes returns a status with the sizes that were last reported.
func (j *Job) sizes() object.VolumeTaskStatus {
	return object.VolumeTaskStatus{DoneBytes: j.Task.Status.DoneBytes, TotalBytes: j.Task.Status.TotalBytes}
}
