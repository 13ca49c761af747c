//go:build integration

package volumetask

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// backupRig is a node with one volume, and a directory as the target.
type backupRig struct {
	testing.TB
	job  *Job
	rt   *hookRuntime
	data string // the volume's directory
}

func newBackupRig(t testing.TB) *backupRig {
	job, rt := newHookJob(t)
	job.IsUrgent, job.Store = true, "store"
	job.Repository = &nodeproto.Repository{Target: t.TempDir(), Path: "prod/shop/data", Password: "hunter2"}
	return &backupRig{TB: t, job: job, rt: rt, data: rt.PutVolume(job.Volume)}
}

// start begins a new task.
func (r *backupRig) start(spec object.VolumeTaskSpec) {
	spec.Claim, spec.Step = "data", object.StepCopy
	r.job.Task.UID, r.job.Task.Spec, r.job.Task.Status = types.UID(rand.Text()), spec, object.VolumeTaskStatus{}
}

// step performs a step, which must fail with wantErr unless that is "".
func (r *backupRig) step(step object.TaskStep, wantErr string) object.VolumeTaskStatus {
	r.Helper()
	r.job.Task.Spec.Step = step
	status, err := r.job.perform(r.Context())
	if (err == nil) != (wantErr == "") || !strings.Contains(fmt.Sprint(err), wantErr) {
		r.Fatalf("%s %s: error = %v, want %q", r.job.Task.Spec.Type, step, err, wantErr)
	}
	r.job.Task.Status = status
	return status
}

func (r *backupRig) do(taskType object.TaskType, wantErr string) object.VolumeTaskStatus {
	r.Helper()
	r.start(object.VolumeTaskSpec{Type: taskType})
	return r.step(object.StepCopy, wantErr)
}

// startRestore returns the directory of the new volume.
func (r *backupRig) startRestore(source object.RestoreSource) string {
	volume := &corev1.PersistentVolume{}
	volume.Name = rand.Text()
	r.start(object.VolumeTaskSpec{Type: object.TaskRestore, Restore: &source, NewVolume: volume})
	return r.rt.VolumeDir(volume.Name)
}

func (r *backupRig) write(dir, name, content string) {
	r.check(os.MkdirAll(dir, 0o755))
	r.check(os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
}

func (r *backupRig) check(err error) {
	if r.Helper(); err != nil {
		r.Fatal(err)
	}
}

func (r *backupRig) wantFiles(dir, want string) {
	r.Helper()
	var got []string
	entries, err := os.ReadDir(dir)
	r.check(err)
	for _, entry := range entries {
		content, _ := os.ReadFile(filepath.Join(dir, entry.Name()))
		got = append(got, entry.Name()+"="+string(content))
	}
	if strings.Join(got, " ") != want {
		r.Errorf("files = %v, want %s", got, want)
	}
}

func (r *backupRig) wantBackup(status object.VolumeTaskStatus, consistency object.Consistency, listed int) {
	r.Helper()
	if status.Snapshot == nil || status.Snapshot.Consistency != consistency || len(status.Snapshots) != listed {
		r.Fatalf("status = %+v, want a %s backup and %d listed", status, consistency, listed)
	}
}

// byHand runs restic as the manual says.
func (r *backupRig) byHand(args ...string) string {
	r.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command("restic", args...)
	cmd.Dir, cmd.Stderr = r.data, &stderr
	cmd.Env = []string{"RESTIC_REPOSITORY=" + filepath.Join(r.job.Repository.Target, r.job.Repository.Path),
		"RESTIC_PASSWORD=" + r.job.Repository.Password, "RESTIC_CACHE_DIR=" + filepath.Join(r.job.Dir, "by-hand")}
	output, err := cmd.Output()
	if err != nil {
		r.Fatalf("restic %v: %v: %s", args, err, &stderr)
	}
	return string(output)
}

func TestRestoreGivesAnEmptyVolumeOnlyIfThereIsNoBackup(t *testing.T) {
	r := newBackupRig(t)
	r.startRestore(object.RestoreSource{})
	if status := r.step(object.StepCopy, "there is no backup"); !status.NotFound {
		t.Error("NotFound is not set")
	}
	dir := r.startRestore(object.RestoreSource{AllowEmpty: true})
	r.step(object.StepCopy, "")
	r.step(object.StepFinish, "")
	r.wantFiles(dir, "")

	r.check(os.Remove(r.job.Repository.Target))
	r.startRestore(object.RestoreSource{AllowEmpty: true})
	if status := r.step(object.StepCopy, "mount it"); status.NotFound || status.Listed {
		t.Errorf("status = %+v", status)
	}
}

func TestBackupAndRestore(t *testing.T) {
	r := newBackupRig(t)
	r.write(r.data, "a", "1")
	first := r.do(object.TaskBackup, "")
	r.wantBackup(first, object.ConsistencyPointInTime, 1)

	// The volume moves.
	r.job.Volume.Name, r.job.Volume.Annotations = "second", map[string]string{object.HistoryAnnotation: "first"}
	r.data = r.rt.PutVolume(r.job.Volume)
	r.check(os.Mkdir(r.data+"/subpath", 0o755))
	r.write(r.data, "a", "2")
	r.rt.inUse = false
	second := r.do(object.TaskBackup, "")
	r.wantBackup(second, object.ConsistencyStopped, 2)
	if stored := r.byHand("cat", "snapshot", second.Snapshot.ID); !strings.Contains(stored, first.Snapshot.ID) {
		t.Errorf("the first backup is not the parent of %s", stored)
	}

	r.job.Dir, r.job.Store = t.TempDir(), "rebuilt"
	dir := r.startRestore(object.RestoreSource{AllowEmpty: true})
	r.write(dir, "interrupted", "")
	r.wantBackup(r.step(object.StepCopy, ""), object.ConsistencyStopped, 2)
	r.wantFiles(dir, "a=2 subpath=")
	r.check(os.RemoveAll(dir))
	target := r.job.Repository.Target
	r.job.Repository.Target += "/unmounted"
	r.step(object.StepFinish, "mount it")
	r.write(dir, "a", "partial") // as if the repeated restore had been interrupted later
	r.job.Repository.Target = target
	r.step(object.StepFinish, "")
	r.wantBackup(r.step(object.StepFinish, ""), object.ConsistencyStopped, 2)
	r.wantFiles(dir, "a=2 subpath=")

	dir = r.startRestore(object.RestoreSource{ID: first.Snapshot.ID})
	r.step(object.StepCopy, "")
	r.wantFiles(dir, "a=1")
}

func TestBackupWithHooksDumpsAndStoppedPods(t *testing.T) {
	r := newBackupRig(t)
	r.write(r.data, "a", "1")
	for command, want := range map[string]string{"fail half": "dump command exited with code 1", "true": "nothing"} {
		r.job.Hooks.Dump = &hookCommands(command)[0]
		r.do(object.TaskBackup, want)
	}
	r.rt.log = nil

	r.job.Hooks.Dump = &hookCommands("dump rows")[0]
	r.job.Hooks.Before, r.job.Hooks.After = hookCommands("lock"), hookCommands("unlock")
	r.rt.EnableSnapshots()
	r.rt.onExec = func(name string) { r.write(r.data, "a", name) }
	r.wantBackup(r.do(object.TaskBackup, ""), object.ConsistencyHooks, 1)
	r.rt.wantLog(t, "dump lock unlock")
	byHand := t.TempDir()
	r.byHand("restore", "latest", "--tag", "backup", "--target", byHand)
	r.wantFiles(byHand, "a=lock")

	r.job.Hooks.Before, r.job.Hooks.After = nil, nil
	r.start(object.VolumeTaskSpec{Type: object.TaskBackup, StopPods: true})
	if status := r.step(object.StepCopy, ""); status.Snapshot != nil || len(status.Snapshots) != 1 {
		t.Errorf("the warm-up counts as a backup: %+v", status)
	}
	stopped := r.step(object.StepFinish, "")
	r.wantBackup(stopped, object.ConsistencyStopped, 2)

	if size := stopped.Snapshot.DumpBytes; size != int64(len("rows")) {
		t.Errorf("the dump has %d bytes", size)
	}

	r.job.Keep.Last = 1
	pruned := r.do(object.TaskPrune, "")
	files, _ := filepath.Glob(r.job.Repository.Target + "/*/*/*/snapshots/*")
	if len(pruned.Snapshots) != 1 || len(files) != 2 {
		t.Errorf("after pruning: listed %v, stored %v", pruned.Snapshots, files)
	}
	if dump := r.byHand("dump", stopped.Snapshot.Dump, "/dump"); dump != "rows" {
		t.Errorf("dump = %q", dump)
	}
	r.wantBackup(r.do(object.TaskVerify, ""), object.ConsistencyStopped, 1)

	r.job.Hooks.Dump, r.rt.inUse = nil, true
	r.wantBackup(r.do(object.TaskBackup, ""), object.ConsistencyPointInTime, 2)
	packs, _ := filepath.Glob(r.job.Repository.Target + "/*/*/*/data/*/*")
	for _, pack := range packs {
		content, err := os.ReadFile(pack)
		r.check(err)
		r.write(filepath.Dir(pack), filepath.Base(pack), strings.Repeat("x", len(content)))
	}
	r.do(object.TaskVerify, "restic check --read-data")
}

func TestP13EmptiedVolumeIsRestoredEmpty(t *testing.T) {
	r := newBackupRig(t)
	r.write(r.data, "invoice", "pay")
	r.do(object.TaskBackup, "")
	r.check(os.Remove(r.data + "/invoice"))
	r.wantBackup(r.do(object.TaskBackup, ""), object.ConsistencyPointInTime, 2)
	r.do(object.TaskVerify, "")
	dir := r.startRestore(object.RestoreSource{})
	r.step(object.StepCopy, "")
	r.step(object.StepFinish, "")
	r.wantFiles(dir, "")

	r.job.Volume.Name = "new"
	r.rt.PutVolume(r.job.Volume)
	if status := r.do(object.TaskBackup, ""); status.Skipped == "" || len(status.Snapshots) != 2 {
		t.Errorf("a volume that never had the data: status = %+v", status)
	}
	r.job.Volume.Annotations = map[string]string{object.RestoredFromAnnotation: "first"}
	r.wantBackup(r.do(object.TaskBackup, ""), object.ConsistencyPointInTime, 3)
}

func TestBackupWithoutRoomIsLiveAndSaysWhy(t *testing.T) {
	r := newBackupRig(t)
	r.write(r.data, "a", "1")
	r.rt.setFreePercent(1)
	status := r.do(object.TaskBackup, "")
	r.wantBackup(status, object.ConsistencyLive, 1)
	if reason := status.Snapshot.LiveReason; !strings.Contains(reason, "no room") {
		t.Errorf("the reason is %q", reason)
	}
}

// BenchmarkBackup alternates between the task and restic by hand. Both use copies of one repository, so that the key
// costs the same.
func BenchmarkBackup(b *testing.B) {
	for _, changed := range []int64{0, 512 << 20} {
		b.Run(fmt.Sprint(changed>>20, "MiB"), func(b *testing.B) {
			r := newBackupRig(b)
			r.rt.inUse = false // restic reads the volume itself
			for i := range 2000 {
				r.write(r.data, fmt.Sprint(i), rand.Text())
			}
			r.do(object.TaskBackup, "")
			manual := newBackupRig(b)
			manual.data = r.data
			r.check(os.CopyFS(manual.job.Repository.Target, os.DirFS(r.job.Repository.Target)))
			manual.byHand("backup", ".")
			var task, byHand time.Duration
			for b.Loop() {
				file, err := os.Create(filepath.Join(r.data, "changed"))
				r.check(err)
				_, err = io.CopyN(file, rand.Reader, changed)
				r.check(joinErrors(joinErrors(err, file.Sync()), file.Close()))
				start := time.Now()
				r.do(object.TaskBackup, "")
				between := time.Now()
				manual.byHand("backup", ".")
				task, byHand = task+between.Sub(start), byHand+time.Since(between)
			}
			b.ReportMetric(task.Seconds()/float64(b.N), "s/backup")
			b.ReportMetric(float64(task)/float64(byHand), "x-by-hand")
		})
	}
}

func TestP9BackupKeepsLinkTargetsOrWarns(t *testing.T) {
	r := newBackupRig(t)
	r.check(os.Symlink("café", filepath.Join(r.data, "text")))
	if warning := r.do(object.TaskBackup, "").Snapshot.Warning; warning != "" {
		t.Errorf("a target in UTF-8 gives the warning %q", warning)
	}
	const latin1 = "caf\xe9"
	r.check(os.Symlink(latin1, filepath.Join(r.data, "binary")))
	r.do(object.TaskBackup, "")
	dir := r.startRestore(object.RestoreSource{})
	warning := r.step(object.StepCopy, "").Snapshot.Warning
	target, err := os.Readlink(filepath.Join(dir, "binary"))
	r.check(err)
	if target != latin1 && !strings.Contains(warning, "1 found") {
		t.Errorf("the target is %q, and the warning %q", target, warning)
	}
}
