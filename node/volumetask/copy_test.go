package volumetask

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/internal/serve"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// copyRig copies the volume "old" on node n1 to the volume "new" on node n2, over TLS on loopback.
type copyRig struct {
	t           testing.TB
	ca          *pki.CA
	source      *copySource
	destination *runtimetest.Fake
	job         *Job     // of n2
	stop        *podStop // of n1

	mu      sync.Mutex
	details nodeproto.VolumeTaskResponse // as the leader has them; guarded by mu
}

// copySource is a runtime whose volumes a test may use and change between passes.
type copySource struct {
	*runtimetest.Fake
	sealErr  error
	seals    []string
	onOpen   func()
	hookLock sync.Mutex
}

func (s *copySource) OpenVolume(ctx context.Context, pv *corev1.PersistentVolume) (string, func(), error) {
	s.with(func() { s.onOpen() })
	return s.Fake.OpenVolume(ctx, pv)
}

func (s *copySource) SealVolume(ctx context.Context, pv *corev1.PersistentVolume, replacedBy string) (err error) {
	s.with(func() {
		if err = s.sealErr; err == nil {
			s.seals = append(s.seals, replacedBy)
			err = s.Fake.SealVolume(ctx, pv, replacedBy)
		}
	})
	return err
}

func (s *copySource) with(access func()) {
	s.hookLock.Lock()
	defer s.hookLock.Unlock()
	access()
}

func provisionedVolume(name string) *corev1.PersistentVolume {
	pv := &corev1.PersistentVolume{}
	pv.Name, pv.Annotations = name, map[string]string{provision.ProvisionedAnnotation: "true"}
	pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes}
	return pv
}

func newCopyRig(t testing.TB, taskType object.TaskType) *copyRig {
	ca, err := pki.Open(t.TempDir(), time.Now)
	if err != nil {
		t.Fatal(err)
	}
	r := &copyRig{t: t, ca: ca, destination: runtimetest.NewFake()}
	r.source = &copySource{Fake: runtimetest.NewFake(), onOpen: func() {}}
	r.source.SetVolumeDir(t.TempDir())
	r.destination.SetVolumeDir(t.TempDir())
	r.details.Volume = provisionedVolume("old")
	r.details.Task.UID = "uid"
	r.details.Task.Spec = object.VolumeTaskSpec{
		Type:       taskType,
		Volume:     "old",
		SourceNode: "n1",
		Node:       "n2",
		NewVolume:  provisionedVolume("new"),
	}
	r.details.SourceAddress = r.startSource()
	r.restart()
	return r
}

func (r *copyRig) certificate(name, group string) *pki.RenewingCertificate {
	return r.ca.IssueRenewing(pki.Identity{Name: name, Group: group, Hosts: []string{pki.NodeHost(name)}})
}

func (r *copyRig) startSource() (address string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		r.t.Fatal(err)
	}
	ctx, log := r.t.Context(), slog.New(slog.DiscardHandler)
	runner := New(Config{Node: "n1", Servers: r, Runtime: r.source, Log: log})
	ref := nodeproto.TaskRef{UID: "uid"}
	runner.tasks[ref.UID] = &task{ref: ref, gone: ctx.Done()}
	r.stop = &runner.tasks[ref.UID].stop
	server := &http.Server{Handler: runner, TLSConfig: r.certificate("n1", pki.GroupNodes).ServerTLS()}
	var running sync.WaitGroup
	running.Go(func() { _ = serve.TLS(ctx, server, listener, log) })
	r.t.Cleanup(running.Wait)
	return listener.Addr().String()
}

// restart makes the destination forget all but its volumes.
func (r *copyRig) restart() {
	config := Config{Runtime: r.destination, Log: slog.New(slog.DiscardHandler)}
	config.DialPeer = r.certificate("n2", pki.GroupNodes).DialNode
	r.job = New(config).newJob(nodeproto.TaskRef{})
}

func (r *copyRig) VolumeTask(context.Context, nodeproto.VolumeTaskRequest) (nodeproto.VolumeTaskResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.details, nil
}

func (r *copyRig) ReportVolumeTask(context.Context, nodeproto.VolumeTaskReport) error {
	return errors.New("a source reports nothing")
}

// advance sets the task's step, and tells the destination.
func (r *copyRig) advance(step object.TaskStep) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.details.Task.Spec.Step = step
	r.job.VolumeTaskResponse = r.details
}

func (r *copyRig) perform(step object.TaskStep) object.VolumeTaskStatus {
	r.t.Helper()
	r.advance(step)
	status, err := r.job.perform(r.t.Context())
	if err != nil {
		r.t.Fatalf("step %s: %v", step, err)
	}
	return status
}

func (r *copyRig) wantError(want string) {
	r.t.Helper()
	if _, err := r.job.perform(r.t.Context()); err == nil || !strings.Contains(err.Error(), want) {
		r.t.Errorf("got %v, want an error with %q", err, want)
	}
	if _, _, err := r.destination.OpenVolume(r.t.Context(), provisionedVolume("new")); err == nil {
		r.t.Error("the new volume is published")
	}
}

func (r *copyRig) write(content string) {
	dir := r.source.PutVolume(provisionedVolume("old"))
	if err := os.WriteFile(filepath.Join(dir, "file"), []byte(content), 0o644); err != nil {
		r.t.Error(err)
	}
}

// wantPublished checks the new volume's file, which is absent if content is "".
func (r *copyRig) wantPublished(content string) {
	r.t.Helper()
	dir, release, err := r.destination.OpenVolume(r.t.Context(), provisionedVolume("new"))
	if err != nil {
		r.t.Fatal(err)
	}
	defer release()
	if got, _ := os.ReadFile(filepath.Join(dir, "file")); string(got) != content {
		r.t.Errorf("the new volume has %q, want %q", got, content)
	}
}

func (r *copyRig) wantSeals(want string) {
	r.t.Helper()
	r.source.with(func() {
		if got := strings.Join(r.source.seals, " "); got != want {
			r.t.Errorf("sealed for %q, want %q", got, want)
		}
	})
}

func TestMoveSealsSourceBeforeLastPass(t *testing.T) {
	r := newCopyRig(t, object.TaskMove)
	for _, step := range []object.TaskStep{object.StepCopy, object.StepWait, object.StepStop} {
		r.write(string(step))
		r.perform(step)
	}
	r.wantSeals("")
	r.write("last write")
	r.advance(object.StepFinish)
	r.source.with(func() { r.source.sealErr = runtime.ErrVolumeInUse })
	r.wantError(runtime.ErrVolumeInUse.Error())
	r.source.with(func() { r.source.sealErr = nil })
	if status := r.perform(object.StepFinish); status.TotalBytes != 10 || status.DoneBytes != 10 {
		t.Errorf("status %+v", status)
	}
	r.wantPublished("last write")
	r.restart()
	r.perform(object.StepFinish)
	r.wantSeals("n2/new")
}

func TestMoveFinishesOnlyIfTheLeaderSaysSo(t *testing.T) {
	r := newCopyRig(t, object.TaskMove)
	r.write("data")
	r.advance(object.StepStop)
	r.job.Task.Spec.Step = object.StepFinish
	r.wantError("the task is in step Stop")
	r.wantSeals("")
}

func TestCopyIsOnlyBetweenTheTasksNodes(t *testing.T) {
	r := newCopyRig(t, object.TaskMove)
	r.write("data")
	r.advance(object.StepFinish)
	r.job.DialPeer = r.certificate("n3", pki.GroupNodes).DialNode
	r.wantError("403")
	r.job.DialPeer = r.certificate("n2", pki.GroupViewers).DialNode
	r.wantError("403")
	r.restart()
	r.advance(object.StepFinish)
	r.job.Task.Spec.SourceNode = "n3"
	r.wantError("not n3.node.mainstay")
	r.wantSeals("")
}

func TestCopyOfAbsentVolume(t *testing.T) {
	for _, taskType := range []object.TaskType{object.TaskMove, object.TaskClone} {
		r := newCopyRig(t, taskType)
		r.advance(object.StepFinish)
		r.wantError(runtime.ErrNoData.Error())

		r = newCopyRig(t, taskType)
		r.details.Volume.Annotations = nil // no Pod has used it
		r.perform(object.StepCopy)
		r.perform(object.StepFinish)
		r.wantPublished("")
	}
}

func TestCloneReportsConsistency(t *testing.T) {
	for name, tc := range map[string]struct {
		snapshots bool
		writes    int // one before each pass
		want      object.Consistency
		content   string
	}{
		"snapshot":    {true, 99, object.ConsistencyPointInTime, "0"},
		"quiet later": {false, 3, object.ConsistencyPointInTime, "3"},
		"never quiet": {false, 99, object.ConsistencyLive, strconv.Itoa(maxLivePasses)},
	} {
		t.Run(name, func(t *testing.T) {
			r, writes := newCopyRig(t, object.TaskClone), 0
			r.write("0")
			if tc.snapshots {
				r.source.EnableSnapshots()
			}
			r.source.onOpen = func() {
				if writes++; writes <= tc.writes {
					r.write(strconv.Itoa(writes))
				}
			}
			for _, step := range []object.TaskStep{object.StepCopy, object.StepFinish} {
				if got := r.perform(step).Consistency; got != tc.want {
					t.Errorf("step %s reports %q, want %q", step, got, tc.want)
				}
			}
			r.wantPublished(tc.content)
			r.wantSeals("")
		})
	}
}

func TestCloneCopiesAgainAfterRestart(t *testing.T) {
	r := newCopyRig(t, object.TaskClone)
	r.write("data")
	r.perform(object.StepCopy)
	if err := os.Truncate(filepath.Join(r.destination.VolumeDir("new"), "file"), 0); err != nil {
		t.Fatal(err)
	}
	r.restart()
	r.perform(object.StepFinish)
	r.wantPublished("data")
}

func TestCloneOnOneNode(t *testing.T) {
	r := newCopyRig(t, object.TaskClone)
	r.write("data")
	r.details.Task.Spec.Node, r.destination = "n1", r.source.Fake
	r.restart()
	r.details.SourceAddress = "" // the leader sends none
	r.perform(object.StepCopy)
	r.perform(object.StepFinish)
	r.wantPublished("data")
}
