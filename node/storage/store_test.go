package storage

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newStore returns an empty store that uses no project quotas, even if this machine's disk has them. Whatever is
// mounted in it is unmounted when the test ends.
func newStore(t testing.TB) *Store {
	t.Helper()
	s := New(filepath.Join(t.TempDir(), "volumes"))
	s.quotas = func(string) error { return errors.New("no quotas here") }
	t.Cleanup(func() { check(t, s.Release(context.Background())) })
	return s
}

// volumeOf returns a volume with this capacity. size is the value of SizeParameter: with OpenSize, the capacity is not
// enforced.
func volumeOf(name, capacity, size string) *corev1.PersistentVolume {
	pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}}
	pv.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(capacity)}
	pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{
		VolumeHandle:     name,
		VolumeAttributes: map[string]string{SizeParameter: size},
	}
	return pv
}

func mount(t testing.TB, s *Store, pv *corev1.PersistentVolume) string {
	t.Helper()
	dir, err := s.Mount(t.Context(), pv)
	check(t, err)
	return dir
}

func write(t testing.TB, dir, name, content string) {
	t.Helper()
	check(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
}

func wantFile(t testing.TB, dir, name, want string) {
	t.Helper()
	if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != want {
		t.Errorf("%s: %q, %v, want %q", name, got, err, want)
	}
}

// fill writes up to limit bytes into a file, and returns how many fit.
func fill(t testing.TB, dir string, limit int) (written int, err error) {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "fill"))
	check(t, err)
	defer f.Close()
	block := bytes.Repeat([]byte{'x'}, 1<<20)
	for written < limit && err == nil {
		var n int
		n, err = f.Write(block)
		written += n
	}
	return written, err
}

func TestDataSurvivesAMountAnew(t *testing.T) {
	for _, size := range []string{"", OpenSize} {
		t.Run("size="+size, func(t *testing.T) {
			s := newStore(t)
			pv := volumeOf("data", "64Mi", size)
			dir := mount(t, s, pv)
			if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
				t.Errorf("a new volume has %v, %v, want nothing", entries, err)
			}
			if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != everybody {
				t.Errorf("%v, %v, want that every user may write", info, err)
			}
			write(t, dir, "f", "kept")
			check(t, s.Release(t.Context()))
			wantFile(t, mount(t, New(s.dir), pv), "f", "kept")
		})
	}
}

func TestSizeIsEnforcedUnlessItIsOpen(t *testing.T) {
	s := newStore(t)
	const limit = 32 << 20
	written, err := fill(t, mount(t, s, volumeOf("small", "32Mi", "")), 2*limit)
	if !errors.Is(err, syscall.ENOSPC) || written > limit || written < limit*3/4 {
		t.Errorf("%d bytes fit into 32Mi: %v", written, err)
	}
	if written, err := fill(t, mount(t, s, volumeOf("open", "32Mi", OpenSize)), 2*limit); err != nil {
		t.Errorf("after %d bytes: %v", written, err)
	}
}

// A volume grows at once where the kernel allows that, and otherwise once nobody uses it. Both end with the same size.
func TestVolumeGrowsAndKeepsItsData(t *testing.T) {
	s := newStore(t)
	dir := mount(t, s, volumeOf("data", "16Mi", ""))
	write(t, dir, "f", "kept")
	size := resource.MustParse("64Mi")
	if _, err := s.Grow(t.Context(), "data", size); err != nil {
		t.Errorf("grow while it is used: %v", err)
	}
	wantFile(t, dir, "f", "kept")
	check(t, s.Unmount("data"))
	got, err := s.Grow(t.Context(), "data", size)
	if err != nil || got.Cmp(size) != 0 {
		t.Errorf("capacity %s, %v, want 64Mi", got.String(), err)
	}
	dir = mount(t, s, volumeOf("data", "64Mi", ""))
	wantFile(t, dir, "f", "kept")
	if written, err := fill(t, dir, 40<<20); err != nil {
		t.Errorf("only %d bytes fit: %v", written, err)
	}
}

func TestInterruptedGrowthIsUndoneFirst(t *testing.T) {
	s := newStore(t)
	write(t, mount(t, s, volumeOf("data", "16Mi", "")), "f", "kept")
	check(t, s.Release(t.Context()))
	image, undo := filepath.Join(s.dir, "data", imageFile), filepath.Join(s.dir, "data", undoFile)
	check(t, os.Truncate(image, 64<<20))
	check(t, exec.Command("e2fsck", "-f", "-p", image).Run())
	check(t, exec.Command("resize2fs", "-z", undo, image).Run()) // as if it was killed before the file was removed
	f, err := os.OpenFile(image, os.O_WRONLY, 0)
	check(t, err)
	_, err = f.WriteAt(make([]byte, blockSize), blockSize) // the block group descriptors
	check(t, errors.Join(err, f.Close()))
	wantFile(t, mount(t, s, volumeOf("data", "64Mi", "")), "f", "kept")
	if _, err := os.Stat(undo); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the undo file is still there (%v)", err)
	}
}

// e2undo refuses the undo file of a resize2fs that was killed at its start, or while it wrote the superblock.
func TestGrowthGoesOnThoughItsUndoFileIsRefused(t *testing.T) {
	for name, interrupt := range map[string]func(t *testing.T, image, undo string){
		"the undo file is empty": func(t *testing.T, _, undo string) { check(t, os.WriteFile(undo, nil, imageMode)) },
		"the superblock is half written": func(t *testing.T, image, undo string) {
			check(t, exec.Command("resize2fs", "-f", "-z", undo, image).Run())
			f, err := os.OpenFile(image, os.O_WRONLY, 0)
			check(t, err)
			_, err = f.WriteAt(make([]byte, 4), 1024) // the number of inodes
			check(t, errors.Join(err, f.Close()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t)
			write(t, mount(t, s, volumeOf("data", "16Mi", "")), "f", "kept")
			check(t, s.Release(t.Context()))
			image := filepath.Join(s.dir, "data", imageFile)
			check(t, os.Truncate(image, 64<<20))
			interrupt(t, image, filepath.Join(s.dir, "data", undoFile))
			wantFile(t, mount(t, s, volumeOf("data", "64Mi", "")), "f", "kept")
		})
	}
}

// Two loop devices of one file, each with a mounted file system, would destroy the data.
func TestImageInUseIsNeverAttachedTwice(t *testing.T) {
	s := newStore(t)
	pv := volumeOf("data", "16Mi", "")
	dir := mount(t, s, pv)
	container := t.TempDir()
	check(t, syscall.Mount(dir, container, "", syscall.MS_BIND, ""))
	t.Cleanup(func() { _ = syscall.Unmount(container, syscall.MNT_DETACH) })
	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.Release(impatient); !errors.Is(err, ErrInUse) {
		t.Errorf("release: %v, want %v", err, ErrInUse)
	}
	again := mount(t, s, pv)
	write(t, container, "f", "of the container")
	wantFile(t, again, "f", "of the container")
	if err := s.Erase(impatient, "data"); !errors.Is(err, ErrInUse) {
		t.Errorf("erase: %v, want %v", err, ErrInUse)
	}
	wantFile(t, container, "f", "of the container")
	check(t, syscall.Unmount(container, 0))
	check(t, s.Erase(t.Context(), "data"))
	if list, err := s.List(); err != nil || len(list) > 0 {
		t.Errorf("after it was erased: %v, %v", list, err)
	}
	check(t, s.Erase(t.Context(), "data"))
}

func TestCrashWhileAVolumeIsMadeOrErasedLeavesAWholeOne(t *testing.T) {
	s := newStore(t)
	pv := volumeOf("data", "16Mi", "")
	half := filepath.Join(s.dir, newPrefix+"data", mountDir)
	check(t, os.MkdirAll(half, ownerOnly))
	dir := mount(t, s, pv)
	write(t, dir, "f", "kept")
	check(t, os.MkdirAll(filepath.Join(s.dir, erasedPrefix+"other", dataDir), ownerOnly))
	if list, err := s.List(); err != nil || len(list) != 1 || list[0].Name != "data" {
		t.Errorf("volumes %v, %v, want only data", list, err)
	}
	check(t, s.Erase(t.Context(), "other"))
	if entries, err := os.ReadDir(s.dir); err != nil || len(entries) != 1 {
		t.Errorf("%v, %v are left, want only data", entries, err)
	}
	wantFile(t, dir, "f", "kept")
}

func TestMissingDataIsNeverReplacedByAnEmptyVolume(t *testing.T) {
	s := newStore(t)
	for _, size := range []string{"", OpenSize} {
		pv := volumeOf("data"+size, "16Mi", size)
		dir := mount(t, s, pv)
		check(t, s.Release(t.Context()))
		if size == OpenSize {
			check(t, os.Rename(dir, dir+".moved"))
		} else {
			check(t, os.Rename(filepath.Join(s.dir, "data", imageFile), filepath.Join(s.dir, "data", "moved")))
		}
		if _, err := s.Mount(t.Context(), pv); err == nil || !strings.Contains(err.Error(), "data is missing") {
			t.Errorf("size=%s: error = %v, want that the data is missing", size, err)
		}
	}
}

func TestNoNameLeadsOutOfTheStore(t *testing.T) {
	s := newStore(t)
	for _, name := range []string{"", ".", "..", "../other", "a/b", ".new-a"} {
		if _, err := s.Mount(t.Context(), volumeOf(name, "16Mi", "")); err == nil {
			t.Errorf("%q was mounted", name)
		}
		if err := s.Erase(t.Context(), name); err == nil {
			t.Errorf("%q was erased", name)
		}
	}
}
