//go:build integration

package storage

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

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
