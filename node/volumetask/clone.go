package volumetask

import (
	"context"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/treesync"
)

// clone performs a step of a Clone. dir is the staged volume.
func (j *Job) clone(ctx context.Context, dir string) (status object.VolumeTaskStatus, err error) {
	// After a restart, Finish copies again: a power failure may have taken a part of the staged volume.
	if j.cloned == nil {
		if status, err = j.copyUntilQuiet(ctx, dir); err != nil {
			return status, err
		}
		j.cloned = &status
	}
	status = *j.cloned
	if j.Task.Spec.Step == object.StepFinish {
		err = j.publishCopy(ctx)
	}
	return status, err
}

// copyUntilQuiet repeats passes until the copy shows one instant of its source, or maxLivePasses is reached. It does if
// it is made from a snapshot, or if a pass finds every file as the pass before has left it.
func (j *Job) copyUntilQuiet(ctx context.Context, dir string) (object.VolumeTaskStatus, error) {
	pass := treesync.Pass{Dir: dir, Thorough: true, Progress: j.Progress}
	for count := 1; ; count++ {
		p, err := j.pull(ctx, pass)
		status := p.status()
		switch {
		case err != nil:
			return object.VolumeTaskStatus{TotalBytes: p.Total}, err
		case p.consistency != "", p.Changes+p.Unstable == 0:
			status.Consistency = object.ConsistencyPointInTime
			return status, nil
		case count == maxLivePasses:
			status.Consistency = object.ConsistencyLive
			return status, nil
		}
		pass.Progress = nil // progress does not go back
	}
}
