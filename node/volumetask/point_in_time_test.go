package volumetask

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// instantRig is a volume with one file, on a file system without snapshots.
type instantRig struct {
	*pointInTime
	t  *testing.T
	rt *hookRuntime
	on map[string]func() error // what happens at calls of the runtime, by method
}

func withInstant(t *testing.T, test func(r *instantRig)) {
	synctest.Test(t, func(t *testing.T) {
		job, rt := newHookJob(t)
		job.Eviction = eviction.Defaults()
		r := &instantRig{t: t, rt: rt, on: map[string]func() error{}}
		r.pointInTime = &pointInTime{job: job, source: rt.PutVolume(job.Volume)}
		rt.Intercept(func(_ context.Context, call runtimetest.Call) error {
			if event := r.on[call.Method]; event != nil {
				return event()
			}
			return nil
		})
		rt.setFreePercent(18)
		r.write("first")
		test(r)
		if r.failure == nil {
			r.release()
		}
		if entries, _ := os.ReadDir(rt.VolumeDir("")); len(entries) != 1 {
			t.Errorf("a copy is left among %v", entries)
		}
	})
}

func (h *hookRuntime) setFreePercent(percent uint64) {
	space := runtime.Share{Free: percent << 20, Total: 100 << 20}
	h.SetAvailability(runtime.Availability{ImageFS: runtime.Disk{Space: space}})
}

func (r *instantRig) write(content string) {
	if err := os.WriteFile(filepath.Join(r.source, "rows"), []byte(content), 0o644); err != nil {
		r.t.Error(err)
	}
}

func (r *instantRig) takeWhileWriting() {
	r.prepare(r.t.Context())
	r.write("second")
	r.take(r.t.Context())
}

func (r *instantRig) wantCopy(want string) {
	r.t.Helper()
	got, err := os.ReadFile(filepath.Join(r.dir, "rows"))
	if string(got) != want {
		r.t.Errorf("the copy has %q, want %q (%v, %v)", got, want, r.failure, err)
	}
}

func TestStagedCopyShowsTheInstantOfTheFreeze(t *testing.T) {
	withInstant(t, func(r *instantRig) {
		r.on["Freeze"] = func() error { r.write("frozen"); return nil }
		r.on["Thaw"] = func() error { r.write("thawed"); return nil }
		r.takeWhileWriting()
		r.wantCopy("frozen")
	})
}

func TestStagedCopyOutlastsAContainerThatStops(t *testing.T) {
	withInstant(t, func(r *instantRig) {
		err := errors.New("the container is gone")
		r.on["Freeze"] = func() error {
			defer func() { err = nil }()
			r.write("frozen")
			return err
		}
		r.takeWhileWriting()
		r.wantCopy("frozen")
	})
}

func TestStagedCopyOfAQuietVolumeNeedsNoFreeze(t *testing.T) {
	withInstant(t, func(r *instantRig) {
		r.on["Freeze"] = func() error { return errors.New("frozen without need") }
		r.take(r.t.Context())
		r.wantCopy("first")
	})
}

func TestP15StagedCopyInDoubtIsGivenUp(t *testing.T) {
	for want, fault := range map[error]func(*instantRig){
		errNoRoom:         func(r *instantRig) { r.rt.setFreePercent(16) },
		os.ErrPermission:  func(r *instantRig) { r.on["Freeze"] = func() error { return os.ErrPermission } },
		runtime.ErrThawed: func(r *instantRig) { r.on["Thaw"] = func() error { return runtime.ErrThawed } },
		errInsideSource:   func(r *instantRig) { r.rt.SetVolumeDir(r.source) },
		errOtherNodes: func(r *instantRig) {
			task := nodeproto.VolumeTaskResponse{OnlyNode: true}
			r.job.Volume.Spec.NodeAffinity = nil
			r.job.fetch = func(context.Context) (nodeproto.VolumeTaskResponse, error) { return task, nil }
			r.on["Freeze"] = func() error { task.OnlyNode = false; return nil }
		},
	} {
		withInstant(t, func(r *instantRig) {
			fault(r)
			r.takeWhileWriting()
			if !errors.Is(r.failure, want) {
				t.Errorf("failure = %v, want %v", r.failure, want)
			}
		})
	}
}

func TestStagedCopyGivesWayBeforePodsAreEvicted(t *testing.T) {
	withInstant(t, func(r *instantRig) {
		r.takeWhileWriting()
		err := r.read(r.t.Context(), func(ctx context.Context, _ string) error {
			r.rt.setFreePercent(16)
			backoff.Sleep(ctx, time.Second)
			return ctx.Err()
		})
		if !errors.Is(r.failure, errNoRoom) {
			t.Errorf("failure = %v, error = %v", r.failure, err)
		}
	})
}
