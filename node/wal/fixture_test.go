package wal

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/internal/restic"
)

// rig is a node with one volume, its servers, and a directory as the target. Backups are plain copies of the volume.
type rig struct {
	testing.TB
	*copier
	root   string
	target string

	mu       sync.Mutex
	response nodeproto.WALResponse // guarded by mu
	report   nodeproto.WALReport   // the last one; guarded by mu
	isCutOff bool
}

func newRig(t testing.TB, simulator restic.Simulator) *rig {
	r := &rig{TB: t, root: t.TempDir(), target: t.TempDir()}
	r.response = nodeproto.WALResponse{Store: "store", History: "first", MayPrune: true}
	r.response.Repository = &nodeproto.Repository{Target: r.target, Path: "data", Password: "sesame"}
	r.copier = &copier{volume: &corev1.PersistentVolume{}, interval: copyInterval}
	r.tasks = &taskCounts{}
	r.volume.Spec.CSI = &corev1.CSIPersistentVolumeSource{
		VolumeAttributes: map[string]string{dockeropts.SizeAttribute: dockeropts.OpenSize},
	}
	r.Config = Config{
		Servers:   r,
		Runtime:   r,
		CacheDir:  t.TempDir(),
		Simulator: simulator,
		Log:       slog.New(slog.DiscardHandler),
	}
	t.Cleanup(r.close)
	return r
}

func (r *rig) check(err error) {
	if r.Helper(); err != nil {
		r.Fatal(err)
	}
}

func (r *rig) path(name string) string { return filepath.Join(r.root, name) }

func (r *rig) Volumes(context.Context) ([]corev1.PersistentVolume, error) { return nil, nil }

func (r *rig) VolumeInUse(context.Context, string) (bool, error) { return true, nil }

func (r *rig) OpenVolume(context.Context, *corev1.PersistentVolume) (string, func(), error) {
	return r.path("volume"), func() {}, nil
}

func (r *rig) WAL(context.Context, nodeproto.WALRequest) (nodeproto.WALResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isCutOff {
		return nodeproto.WALResponse{}, errors.New("no route")
	}
	return r.response, nil
}

func (r *rig) ReportWAL(_ context.Context, report nodeproto.WALReport) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report = report
	return nil
}

func (r *rig) copyDir(from, to string) {
	r.check(os.RemoveAll(r.path(to)))
	r.check(exec.Command("cp", "-a", r.path(from), r.path(to)).Run())
}

func (r *rig) backUp() {
	s := restic.Snapshot{ID: fmt.Sprint("b", len(r.response.Backups)), Time: time.Now()}
	s.Store, s.History = r.response.Store, r.response.History
	r.copyDir("volume", s.ID)
	s.WAL = Position(r.Context(), r.path(s.ID))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.response.Backups = slices.Concat([]object.BackupSnapshot{*s.Describe()}, r.response.Backups)
}

func (r *rig) repository() *restic.Repo {
	repo, err := restic.Open(restic.Config{
		Target:    r.target,
		Path:      "data" + object.WALRepositorySuffix,
		Password:  redact.NewSecret("sesame"),
		ReadOnly:  true, // as in a drill
		Simulator: r.Simulator,
	})
	r.check(err)
	r.Cleanup(repo.Close)
	return repo
}

// restore fills a directory, and returns the time up to which it is said to have all transactions.
func (r *rig) restore(dir string, limit *metav1.Time) (time.Time, error) {
	backups := r.response.Backups
	for limit.Before(&backups[0].Time) {
		backups = backups[1:]
	}
	target := Target{Backups: backups, Limit: limit, Known: r.report.Spans}
	replay, err := PlanReplay(r.Context(), r.repository(), target)
	r.check(err)
	r.copyDir(replay.Backup.ID, dir)
	return replay.Backup.DataTime().Time, replay.Apply(r.Context(), r.path(dir), func(int64) {})
}
