//go:build integration

package storage

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
)

func TestSizeIsEnforcedUnlessItIsOpen(t *testing.T) {
	s := newStore(t)
	const limit = 32 << 20
	written, err := fill(t, mount(t, s, volumeOf("small", "32Mi", "")), 2*limit)
	if !errors.Is(err, syscall.ENOSPC) || written > limit || written < limit*3/4 {
		t.Errorf("%d bytes fit into 32Mi: %v", written, err)
	}
	if written, err := fill(t, mount(t, s, volumeOf("open", "32Mi", UnlimitedSize)), 2*limit); err != nil {
		t.Errorf("after %d bytes: %v", written, err)
	}
}

// A volume grows immediately where the kernel allows that, and otherwise once nobody uses it. Both end with the same
// size.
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

func TestInterruptedResizeIsRolledBack(t *testing.T) {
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

// Writes to a half resized image would be damaged by the undo that follows them.
func TestP13HalfResizedImageIsNotMounted(t *testing.T) {
	s := newStore(t)
	write(t, mount(t, s, volumeOf("data", "16Mi", "")), "f", "kept")
	check(t, s.Release(t.Context()))
	dir := filepath.Join(s.dir, "data")
	check(t, writeRecord(dir, volumeOf("data", "64Mi", "")))
	check(t, os.WriteFile(filepath.Join(dir, undoFile), nil, imageMode))
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	growErr := s.FinishGrowing(interrupted, "data", 0)
	_, err := s.Open(interrupted, "data")
	if growErr == nil || err == nil || exists(filepath.Join(dir, mountDir, dataDir)) {
		t.Fatalf("the image is mounted beside its undo file (%v; %v)", growErr, err)
	}
	check(t, s.FinishGrowing(t.Context(), "data", detachTimeout))
	wantFile(t, filepath.Join(dir, mountDir, dataDir), "f", "kept")
}

func TestVolumeThatCannotGrowSaysWhyAndStaysUsable(t *testing.T) {
	s := newStore(t)
	data := mount(t, s, volumeOf("data", "16Mi", ""))
	write(t, data, "f", "kept")
	dir := filepath.Join(s.dir, "data")
	check(t, writeRecord(dir, volumeOf("data", "64Mi", "")))
	device, err := loopDeviceOf(filepath.Join(dir, imageFile)) // it stays attached, as if a container had it mounted
	check(t, err)
	if err := s.FinishGrowing(t.Context(), "data", 0); !errors.Is(err, ErrInUse) {
		t.Errorf("got %v, want ErrInUse", err)
	}
	wantFile(t, data, "f", "kept")
	check(t, device.Close())
	check(t, s.FinishGrowing(t.Context(), "data", time.Minute))
	if wantFile(t, data, "f", "kept"); s.IsGrowing("data") {
		t.Error("it has not grown")
	}
}

// A block group has 128 MiB, and ext4 has no use for the last MiB of 1025Mi or 1153Mi.
func TestVolumeHasItsSizeDespiteATinyLastGroup(t *testing.T) {
	s := newStore(t)
	mount(t, s, volumeOf("data", "1025Mi", ""))
	if s.IsGrowing("data") {
		t.Error("a new volume is growing")
	}
	check(t, s.Release(t.Context()))
	for _, size := range []string{"1153Mi", "1160Mi"} {
		if got, err := s.Grow(t.Context(), "data", resource.MustParse(size)); err != nil || got.String() != size {
			t.Errorf("capacity %s, %v, want %s", &got, err, size)
		}
	}
	b, err := readSuperblock(filepath.Join(s.dir, "data", imageFile))
	if err != nil || b.blocks()*b.blockSize() != 1160<<20 {
		t.Errorf("the volume has not grown by a last group that ext4 can use (%v)", err)
	}
}

// e2undo rejects the undo file of a resize2fs that was killed at its start, or while it wrote the superblock.
func TestResizeSurvivesRejectedUndoFile(t *testing.T) {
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

func TestVolumeCreateAndEraseSurviveCrash(t *testing.T) {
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
	for _, size := range []string{"", UnlimitedSize} {
		pv := volumeOf("data"+size, "16Mi", size)
		dir := mount(t, s, pv)
		check(t, s.Release(t.Context()))
		if size == UnlimitedSize {
			check(t, os.Rename(dir, dir+".moved"))
		} else {
			check(t, os.Rename(filepath.Join(s.dir, "data", imageFile), filepath.Join(s.dir, "data", "moved")))
		}
		if _, err := s.Mount(t.Context(), pv); err == nil || !strings.Contains(err.Error(), "data is missing") {
			t.Errorf("size=%s: error = %v, want that the data is missing", size, err)
		}
	}
}

func TestStagedVolumeHasItsSizeLimit(t *testing.T) {
	const limit = 16 << 20
	dir, err := newStore(t).Stage(t.Context(), volumeOf("small", "16Mi", ""))
	check(t, err)
	if written, err := fill(t, dir, 2*limit); !errors.Is(err, syscall.ENOSPC) || written > limit {
		t.Errorf("%d bytes fit into 16Mi: %v", written, err)
	}
}
