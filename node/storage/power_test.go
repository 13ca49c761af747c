//go:build integration

package storage

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// A database relies on fsync. Data synced in a volume must be on the node's disk, even in an image on a loop device.
func TestSyncedDataSurvivesPowerLoss(t *testing.T) {
	for _, size := range []string{"", UnlimitedSize} {
		t.Run("size="+size, func(t *testing.T) {
			disk := testhost.NewDisk(t, 256<<20)
			s := New(filepath.Join(disk.Dir, "volumes"))
			pv := volumeOf("data", "64Mi", size)
			journal, err := os.Create(filepath.Join(mount(t, s, pv), "journal"))
			check(t, err)
			defer journal.Close()
			const lines = 100
			for range lines {
				_, err := journal.WriteString("committed\n")
				check(t, errors.Join(err, journal.Sync()))
			}
			_, err = journal.WriteString("not synced\n")
			check(t, errors.Join(err, disk.CutPower(), disk.RestorePower()))
			t.Cleanup(func() { check(t, New(s.dir).Release(context.Background())) })
			info, err := os.Stat(filepath.Join(mount(t, New(s.dir), pv), "journal"))
			check(t, err)
			if got, want := info.Size(), int64(lines*len("committed\n")); got < want {
				t.Errorf("%d bytes of the journal are left, want the %d that were synced", got, want)
			}
		})
	}
}

// Servers switch to a published volume, and release the original.
func TestPublishedVolumeSurvivesPowerLoss(t *testing.T) {
	for _, size := range []string{"", UnlimitedSize} {
		t.Run("size="+size, func(t *testing.T) {
			disk := testhost.NewDisk(t, 256<<20)
			s := New(filepath.Join(disk.Dir, "volumes"))
			pv := volumeOf("data", "64Mi", size)
			dir, err := s.Stage(t.Context(), pv)
			check(t, err)
			write(t, dir, "f", "copied")
			check(t, s.Publish(t.Context(), pv))
			check(t, errors.Join(disk.CutPower(), disk.RestorePower()))
			t.Cleanup(func() { check(t, New(s.dir).Release(context.Background())) })
			dir, err = New(s.dir).Open(t.Context(), pv.Name)
			check(t, err)
			wantFile(t, dir, "f", "copied")
		})
	}
}

// The kernel reports a failed write only once, and keeps serving the file from memory. So a retry would succeed.
func TestStagedVolumeThatLostWritesIsNeverPublished(t *testing.T) {
	for name, retry := range map[string]func(*Store, *corev1.PersistentVolume) error{
		"publish": func(s *Store, pv *corev1.PersistentVolume) error { return s.Publish(t.Context(), pv) },
		"stage": func(s *Store, pv *corev1.PersistentVolume) error {
			_, err := s.Stage(t.Context(), pv)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := testhost.NewDisk(t, 64<<20)
			s, pv := New(filepath.Join(disk.Dir, "volumes")), volumeOf("data", "64Mi", "")
			t.Cleanup(func() { check(t, s.Release(context.Background())) })
			ballast := filepath.Join(disk.Dir, "ballast")
			check(t, os.WriteFile(ballast, make([]byte, 40<<20), 0o600))
			dir, err := s.Stage(t.Context(), pv)
			check(t, err)
			err = os.WriteFile(filepath.Join(dir, "f"), make([]byte, 32<<20), 0o600)
			if errors.Join(err, SyncFileSystem(dir)) == nil {
				t.Fatal("the disk is not full")
			}
			check(t, os.Remove(ballast))
			if err := retry(New(s.dir), pv); !errors.Is(err, errWritesLost) || s.Has(pv.Name) {
				t.Fatalf("error %v, published %t, want %v", err, s.Has(pv.Name), errWritesLost)
			}
			dir, err = s.Stage(t.Context(), pv)
			check(t, err)
			if entries, err := os.ReadDir(dir); len(entries) > 0 || err != nil {
				t.Errorf("the next attempt finds %v (%v), want an empty volume", entries, err)
			}
		})
	}
}
