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
	if j.Task.InLastPass() {
		return j.lastPass(ctx, dir)
	}
	j.comparedIn = ""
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

// lastPass compares all of the source with the copy, once the source has stopped the Pods.
func (j *Job) lastPass(ctx context.Context, dir string) (object.VolumeTaskStatus, error) {
	j.comparedIn = ""
	pass := treesync.Pass{Dir: dir, Thorough: true, Advanced: func() { j.advanced.Store(true) }}
	p, err := j.pull(ctx, pass)
	for errors.Is(err, errPodsStopping) {
		pass.Advanced()
		p, err = j.pull(ctx, pass)
	}
	switch {
	case err != nil:
		return j.sizes(), err
	case p.Unstable > 0:
		return j.sizes(), j.sourceChanges()
	}
	j.comparedIn = p.stop
	return p.status(), nil
}

// pullSealed makes the copy equal to the sealed source. File times are enough for that if the Pods have stayed stopped
// since lastPass began.
func (j *Job) pullSealed(ctx context.Context, dir string) (pulled, error) {
	if stop := j.comparedIn; stop != "" {
		j.comparedIn = ""
		p, err := j.pull(ctx, treesync.Pass{Dir: dir})
		if err != nil || p.stop == stop && p.Changes == 0 {
			return p, err
		}
	}
	return j.pull(ctx, treesync.Pass{Dir: dir, Thorough: true})
}

func (j *Job) sourceChanges() error {
	return fmt.Errorf("volume %s changes although no Pod uses it: stop what writes to it on node %s",
		j.Task.Spec.Volume, j.Task.Spec.SourceNode)
}

// copyRest completes the copy from the sealed source, and publishes it.
func (j *Job) copyRest(ctx context.Context, dir string) (object.VolumeTaskStatus, error) {
	spec := &j.Task.Spec
	p, err := j.pullSealed(ctx, dir)
	switch {
	case err != nil:
		return j.sizes(), err
	case p.consistency != object.ConsistencyStopped:
		return j.sizes(), errors.New("node " + spec.SourceNode + " has not sealed its copy")
	case p.Unstable > 0:
		return j.sizes(), j.sourceChanges()
	}
	return p.status(), j.publishCopy(ctx)
}

// sizes returns a status with the sizes that were last reported.
func (j *Job) sizes() object.VolumeTaskStatus {
	return object.VolumeTaskStatus{DoneBytes: j.Task.Status.DoneBytes, TotalBytes: j.Task.Status.TotalBytes}
}
