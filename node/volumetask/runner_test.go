package volumetask

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// runnerRig is a Runner on node n1, and its leader.
type runnerRig struct {
	t      *testing.T
	engine *runtimetest.Fake
	runner *Runner
	stop   func()

	mu      sync.Mutex
	tasks   []*object.VolumeTask
	down    bool     // the leader is unreachable
	history []string // attempts as NAME:STEP, "volumes" for each list of volumes, and "report" for each report
	step    func(context.Context, *Job) error
}

var errLeaderDown = errors.New("no leader")

func withRunner(t *testing.T, test func(r *runnerRig)) {
	engine := runtimetest.NewFake()
	engine.SetVolumeDir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		r := &runnerRig{t: t, engine: engine, step: func(context.Context, *Job) error { return nil }}
		r.start()
		defer func() { r.stop() }()
		test(r)
	})
}

func (r *runnerRig) start() {
	runner := New(Config{Node: "n1", Servers: r, Runtime: r.engine, Log: slog.New(slog.DiscardHandler)})
	runner.perform = func(j *Job, ctx context.Context) (object.VolumeTaskStatus, error) {
		r.mu.Lock()
		r.history = append(r.history, j.Task.Name+":"+string(j.Task.Spec.Step))
		step := r.step
		r.mu.Unlock()
		return object.VolumeTaskStatus{}, step(ctx, j)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		_ = runner.Run(ctx, Agent{ReportVolumes: func(context.Context) error {
			r.edit(func() { r.history = append(r.history, "volumes") })
			return nil
		}})
	})
	r.runner, r.stop = runner, func() { cancel(); running.Wait() }
}

func (r *runnerRig) edit(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
}

// poll changes the leader's state, sends the tasks to the runner, and waits until that is idle.
func (r *runnerRig) poll(change func()) {
	var refs []nodeproto.TaskRef
	r.edit(func() {
		change()
		for _, t := range r.tasks {
			refs = append(refs, nodeproto.TaskRef{Name: t.Name, UID: t.UID, Step: t.Spec.Step})
		}
	})
	r.runner.SetTasks(refs)
	synctest.Wait()
}

func (r *runnerRig) add(tasks ...*object.VolumeTask) {
	r.poll(func() { r.tasks = append(r.tasks, tasks...) })
}

func (r *runnerRig) advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (r *runnerRig) find(uid types.UID) (*object.VolumeTask, error) {
	i := slices.IndexFunc(r.tasks, func(t *object.VolumeTask) bool { return t.UID == uid })
	if r.down || i < 0 {
		return nil, errLeaderDown
	}
	return r.tasks[i], nil
}

func (r *runnerRig) VolumeTask(
	_ context.Context, req nodeproto.VolumeTaskRequest,
) (resp nodeproto.VolumeTaskResponse, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t, err := r.find(req.Task.UID)
	if err == nil {
		resp.Task = *t.DeepCopy()
	}
	return resp, err
}

func (r *runnerRig) ReportVolumeTask(_ context.Context, report nodeproto.VolumeTaskReport) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	t, err := r.find(report.Task.UID)
	if err == nil {
		t.Status = report.Status
		r.history = append(r.history, "report")
	}
	return err
}

// want checks what has happened since the last call.
func (r *runnerRig) want(history ...string) {
	r.t.Helper()
	var got []string
	r.edit(func() { got, r.history = r.history, nil })
	if !slices.Equal(got, history) {
		r.t.Errorf("history %q, want %q", got, history)
	}
}

func (r *runnerRig) statusOf(t *object.VolumeTask) (status object.VolumeTaskStatus) {
	r.edit(func() { status = t.Status })
	return status
}

// copyingTask returns a task of n1 in StepCopy. Its claim and its new volume have its name.
func copyingTask(name string, taskType object.TaskType) *object.VolumeTask {
	t := &object.VolumeTask{Spec: object.VolumeTaskSpec{Type: taskType, Claim: name, Step: object.StepCopy, Node: "n1"}}
	t.Name, t.UID = name, types.UID(name)
	if taskType.IsTransfer() {
		t.Spec.NewVolume = &corev1.PersistentVolume{}
		t.Spec.NewVolume.Name = name
	}
	return t
}

func untilInterrupted(ctx context.Context, _ *Job) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

func TestRunnerLeadsAMoveThroughItsSteps(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		move := copyingTask("a", object.TaskMove)
		r.add(move)
		r.advance(time.Hour)
		r.want("a:Copy", "report")
		r.poll(func() { move.Spec.Step = object.StepWait })
		r.poll(func() { move.Spec.Step, r.step = object.StepStop, untilInterrupted })
		r.advance(minPassPause)
		r.want("a:Wait", "a:Stop")
		r.poll(func() { move.Spec.Step, r.step = object.StepFinish, func(context.Context, *Job) error { return nil } })
		r.want("a:Finish", "volumes", "report")
		if got := r.statusOf(move); got.Completed != object.StepFinish || got.Error != "" {
			t.Errorf("status %+v, want that Finish is completed", got)
		}
		r.stop()
		r.start()
		r.add()
		r.want()
	})
}

func TestRunnerRetriesAFailedStep(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		backup, start := copyingTask("a", object.TaskBackup), time.Now()
		r.edit(func() { r.step = func(context.Context, *Job) error { return errors.New("target is full") } })
		r.add(backup)
		r.advance(3 * backupBackoff.First)
		r.want("a:Copy", "report", "a:Copy", "a:Copy")
		if got := r.statusOf(backup); got.Error != "target is full" || !got.ErrorSince.Time.Equal(start) {
			t.Errorf("status %+v, want the error since the first attempt", got)
		}
		r.edit(func() { r.step = func(context.Context, *Job) error { return nil } })
		r.advance(backupBackoff.Max)
		if got := r.statusOf(backup); got.Completed != object.StepCopy || got.Error != "" || got.ErrorSince != nil {
			t.Errorf("status %+v, want success", got)
		}
	})
}

func TestRunnerRepeatsALostReportButNotItsStep(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		backup := copyingTask("a", object.TaskBackup)
		r.edit(func() { r.step = func(context.Context, *Job) error { r.edit(func() { r.down = true }); return nil } })
		r.add(backup)
		r.advance(time.Hour)
		r.edit(func() { r.down = false })
		r.advance(urgentBackoff.Max)
		r.want("a:Copy", "report")
		r.edit(func() { backup.Status = object.VolumeTaskStatus{DoneBytes: 1} }) // a delayed progress report
		r.advance(time.Hour)
		r.want("report")
	})
}

func TestRunnerThrottlesProgress(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		backup := copyingTask("a", object.TaskBackup)
		r.edit(func() {
			r.step = func(ctx context.Context, j *Job) error {
				for done := range int64(30) {
					j.Progress(done+1, 100)
					time.Sleep(progressInterval / 20)
				}
				return untilInterrupted(ctx, j)
			}
		})
		r.add(backup)
		r.advance(time.Hour)
		r.want("a:Copy", "report", "report")
		if got := r.statusOf(backup); got.DoneBytes != 30 || got.TotalBytes != 100 || got.Completed != "" {
			t.Errorf("status %+v, want 30 of 100 bytes", got)
		}
	})
}

func TestRunnerLimitsBackupsAndSerializesAClaim(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		r.edit(func() { r.step = untilInterrupted })
		restore, stopped := copyingTask("restore", object.TaskRestore), copyingTask("stopped", object.TaskBackup)
		restore.Spec.Claim, stopped.Spec.Step = "b", object.StepFinish
		r.add(copyingTask("a", object.TaskBackup))
		r.add(copyingTask("b", object.TaskVerify))
		r.add(copyingTask("c", object.TaskPrune), restore, stopped)
		r.want("a:Copy", "b:Copy", "stopped:Finish")
		r.poll(func() { r.tasks = r.tasks[1:] })
		r.want("c:Copy")
		r.poll(func() { r.tasks = r.tasks[1:] })
		r.want("restore:Copy")
	})
}

func TestRunnerDiscardsOnlyVolumesWithoutATask(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		wantStaged := func(when string, want ...string) {
			t.Helper()
			got := slices.DeleteFunc([]string{"a", "orphan"}, func(name string) bool {
				_, err := os.Stat(r.engine.VolumeDir(name))
				return err != nil
			})
			if !slices.Equal(got, want) {
				t.Errorf("%s: staged %q, want %q", when, got, want)
			}
		}
		r.stop()
		move := copyingTask("a", object.TaskMove)
		for _, task := range []*object.VolumeTask{move, copyingTask("orphan", object.TaskMove)} {
			if _, err := r.engine.StageVolume(context.Background(), task.Spec.NewVolume); err != nil {
				t.Error(err)
			}
		}
		r.start()
		r.advance(time.Hour)
		wantStaged("before the first poll", "a", "orphan")
		r.poll(func() { r.tasks, r.down = []*object.VolumeTask{move}, true })
		wantStaged("before the task is known", "a", "orphan")
		r.edit(func() { r.down = false })
		r.advance(urgentBackoff.Max)
		wantStaged("during the task", "a")
		r.poll(func() { r.tasks = nil })
		wantStaged("after the task")

		calls := len(r.engine.Calls())
		r.add()
		r.advance(time.Hour)
		if extra := r.engine.Calls()[calls:]; len(extra) > 0 {
			t.Errorf("an idle runner calls %v", extra)
		}
	})
}

func TestRunnerOnlyRecordsATaskOnItsSource(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		move := copyingTask("a", object.TaskMove)
		move.Spec.Node, move.Spec.SourceNode = "n2", "n1"
		time.AfterFunc(sourceWait/2, func() { r.add(move) }) // the peer has learned of the task first
		job, gone, err := r.runner.sourceJob(context.Background(), "a")
		if err != nil || job.Task.Spec.Node != "n2" {
			r.t.Fatalf("job %+v, error %v", job, err)
		}
		r.advance(time.Hour)
		r.want()
		r.add(copyingTask("b", object.TaskBackup))
		for _, uid := range []types.UID{"b", "unknown"} {
			if _, _, err := r.runner.sourceJob(context.Background(), uid); !errors.Is(err, errNotSource) {
				t.Errorf("task %s: %v, want %v", uid, err, errNotSource)
			}
		}
		r.poll(func() { r.tasks = nil })
		<-gone
	})
}
