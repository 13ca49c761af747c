package runtimetest

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// volumeAt returns a volume with a generation.
func volumeAt(name string, generation int) *corev1.PersistentVolume {
	pv := volume(name)["data"]
	pv.Annotations = map[string]string{object.GenerationAnnotation: strconv.Itoa(generation)}
	return &pv
}

func (s *suite) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *suite) wantError(what string, err, want error) {
	s.Helper()
	if !errors.Is(err, want) {
		s.Errorf("%s: %v, want %v", what, err, want)
	}
}

// mountIn starts a new Pod with a volume.
func (s *suite) mountIn(pod string, pv *corev1.PersistentVolume) (*corev1.Pod, error) {
	p := s.podWithClaim(pod)
	return p, s.start(p, 0, map[string]corev1.PersistentVolume{"data": *pv})
}

// useOnce starts and removes a Pod with a volume.
func (s *suite) useOnce(pod string, pv *corev1.PersistentVolume) error {
	p, err := s.mountIn(pod, pv)
	s.must(s.Runtime.RemovePod(s.ctx, p.UID))
	return err
}

// wantRecord checks the generation and the seal of a volume, as a new runtime lists it.
func (s *suite) wantRecord(name string, generation int64, replacedBy string) {
	s.Helper()
	all, err := s.Reopen().Volumes(s.ctx)
	i := slices.IndexFunc(all, func(v corev1.PersistentVolume) bool { return v.Name == name })
	if i < 0 {
		s.Fatalf("volume %s is not listed (%v)", name, err)
	}
	if object.VolumeGeneration(&all[i]) != generation || all[i].Annotations[object.ReplacedByAnnotation] != replacedBy {
		s.Errorf("annotations %v, want generation %d, replaced by %q", all[i].Annotations, generation, replacedBy)
	}
}

func (s *suite) wantFile(dir, want string) {
	s.Helper()
	if got, err := os.ReadFile(filepath.Join(dir, "f")); string(got) != want {
		s.Errorf("the volume's file has %q (%v), want %q", got, err, want)
	}
}

// stage stages a volume with one file.
func (s *suite) stage(pv *corev1.PersistentVolume, content string) {
	s.Helper()
	dir, err := s.Runtime.StageVolume(s.ctx, pv)
	s.must(err)
	s.must(os.WriteFile(filepath.Join(dir, "f"), []byte(content), 0o600))
}

// testStaging must be the only test that stages volumes, because DiscardStaged affects them all.
func testStaging(s *suite) {
	kept, dropped := volumeAt("pv-staged", 1), volumeAt("pv-dropped", 1)
	s.stage(kept, "copied")
	s.stage(dropped, "partial")
	if got := s.capacity(s.Runtime, kept.Name); got != "" {
		s.Errorf("a staged volume is listed with capacity %s", got)
	}
	if err := s.useOnce("staged-early", kept); !errors.As(err, new(*runtime.MountError)) {
		s.Errorf("start with a staged volume: %v, want a MountError", err)
	}

	restarted := s.Reopen()
	s.must(restarted.DiscardStaged(s.ctx, []string{kept.Name}))
	s.wantError("publish a discarded volume", restarted.PublishVolume(s.ctx, dropped), os.ErrNotExist)
	dir, err := restarted.StageVolume(s.ctx, kept)
	s.must(err)
	s.wantFile(dir, "copied")
	s.must(restarted.PublishVolume(s.ctx, volumeAt(kept.Name, 7)))
	s.must(restarted.PublishVolume(s.ctx, kept))
	s.wantRecord(kept.Name, 7, "")
	_, err = restarted.StageVolume(s.ctx, kept)
	s.wantError("stage a published volume", err, runtime.ErrPublished)

	s.must(restarted.DiscardStaged(s.ctx, nil))
	dir, release, err := restarted.OpenVolume(s.ctx, kept)
	s.must(err)
	s.wantFile(dir, "copied")
	release()
	s.erase(kept.Name)
}

func testOpenVolume(s *suite) {
	pv := volumeAt("pv-open", 0)
	_, _, err := s.Runtime.OpenVolume(s.ctx, pv)
	s.wantError("open a volume that no Pod has used", err, runtime.ErrNoData)
	p, err := s.mountIn("volume-open", pv)
	s.must(err)
	dir, release, err := s.Runtime.OpenVolume(s.ctx, pv)
	s.must(err)
	s.must(os.WriteFile(filepath.Join(dir, "f"), []byte("kept"), 0o600))
	_, releaseOther, err := s.Runtime.OpenVolume(s.ctx, pv)
	s.must(err)
	releaseOther()
	releaseOther()
	s.must(s.Runtime.RemovePod(s.ctx, p.UID))
	s.wantError("erase an open volume", s.Runtime.EraseVolume(s.ctx, pv.Name), runtime.ErrVolumeInUse)
	s.wantFile(dir, "kept")
	release()
	s.erase(pv.Name)
}

func testRecordDataLosses(s *suite) {
	const name = "pv-losses"
	s.must(s.useOnce("losses-first", volumeAt(name, 1)))
	s.must(s.Runtime.RecordDataLosses(s.ctx, name, []object.DataLoss{{ID: "a"}}))
	s.must(s.useOnce("losses-outdated", volumeAt(name, 1)))
	records, err := s.Runtime.Volumes(s.ctx)
	s.must(err)
	hasLoss := func(v corev1.PersistentVolume) bool { return v.Name == name && len(lineage.Losses(&v)) == 1 }
	if !slices.ContainsFunc(records, hasLoss) {
		s.Errorf("the loss is not recorded: %v", records)
	}
	s.erase(name)
}

func testSealVolume(s *suite) {
	const name, successor = "pv-sealed", "n2/pv-new"
	s.wantError("seal an absent volume", s.Runtime.SealVolume(s.ctx, volumeAt(name, 5), successor), runtime.ErrNoData)
	p, err := s.mountIn("seal-first", volumeAt(name, 1))
	s.must(err)
	err = s.Runtime.SealVolume(s.ctx, volumeAt(name, 5), successor)
	s.wantError("seal a volume in use", err, runtime.ErrVolumeInUse)
	s.must(s.Runtime.StopContainer(s.ctx, s.newest(p.UID).ID, 0))
	s.must(s.Runtime.EndSandbox(s.ctx, p.UID))
	s.must(s.Runtime.SealVolume(s.ctx, volumeAt(name, 5), successor))

	for _, generation := range []int{1, 5} {
		_, err := s.mountIn("seal-refused-"+strconv.Itoa(generation), volumeAt(name, generation))
		s.wantError("mount a sealed volume", err, runtime.ErrSealed)
	}
	if used, err := s.Runtime.VolumeInUse(s.ctx, name); used || err != nil {
		s.Errorf("VolumeInUse = %t, %v, although the Pods were refused", used, err)
	}
	s.wantRecord(name, 5, successor)

	s.must(s.useOnce("seal-lifted", volumeAt(name, 6)))
	s.must(s.useOnce("seal-outdated", volumeAt(name, 1)))
	err = s.Runtime.SealVolume(s.ctx, volumeAt(name, 5), successor)
	s.wantError("a late seal", err, runtime.ErrSealOutdated)
	s.wantRecord(name, 6, "")
	s.erase(name)
}

func testProvisionedVolumeIsNotCreated(s *suite) {
	pv := volumeAt("pv-lost", 1)
	pv.Annotations[provision.ProvisionedAnnotation] = "true"
	if err := s.useOnce("volume-lost", pv); !errors.As(err, new(*runtime.MountError)) {
		s.Errorf("start with a lost volume: %v, want a MountError", err)
	}
	if got := s.capacity(s.Runtime, pv.Name); got != "" {
		s.Errorf("the lost volume was created with capacity %s", got)
	}
}

func testFreeze(s *suite) {
	claim := types.NamespacedName{Namespace: "frozen", Name: "data"}
	volumes := volume("pv-frozen")
	pods := []*corev1.Pod{s.podWithClaim("frozen-a"), s.podWithClaim("frozen-b"), s.podWithClaim("frozen-late")}
	for _, p := range pods {
		p.Namespace = claim.Namespace
	}
	s.must(s.start(pods[0], 0, volumes))
	s.must(s.start(pods[1], 0, volumes))
	s.sandbox(pods[2])
	thaw, err := s.Runtime.Freeze(s.ctx, claim, s.Timeout)
	s.must(err)
	done := make(chan error, len(pods))
	go func() { done <- s.start(pods[2], 0, volumes) }()
	for _, p := range pods[:2] {
		c := s.newest(p.UID)
		if c.State != runtime.Running || !s.Runtime.FrozenSince(c.ID, time.Now()) {
			s.Errorf("Pod %s is %s, want it Running and frozen", p.Name, c.State)
		}
		go func() {
			_, _, err := s.Runtime.Exec(s.ctx, c.ID, []string{"true"})
			done <- err
		}()
	}
	if other := s.run(s.pod("not-frozen", "sleep", "600")); s.Runtime.FrozenSince(other.ID, time.Time{}) {
		s.Error("a Pod without the claim is frozen")
	}
	if len(done) > 0 {
		s.Error("a start or a command has not waited")
	}
	if err := errors.Join(thaw(), <-done, <-done, <-done); err != nil {
		s.Error(err)
	}
}
