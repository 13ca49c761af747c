package volumetask

import (
	"os"
	"testing"
)

func TestP13DeclaredVolumeCountsAsEmptiedOnlyInTheSameDirectory(t *testing.T) {
	job, _ := newHookJob(t)
	job.Volume.Spec.CSI = nil
	disk, mountPoint := t.TempDir(), t.TempDir()
	expect := func(what, dir string, want bool) {
		t.Helper()
		got, err := job.hasHadData(t.Context(), nil, dir)
		if err != nil || got != want {
			t.Errorf("%s has had data: %v, %v", what, got, err)
		}
	}
	expect("a new volume", disk, false)
	if err := os.WriteFile(disk+"/invoice", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	expect("a volume with a file", disk, true)
	expect("the mount point without its disk", mountPoint, false)
	if err := os.Remove(disk + "/invoice"); err != nil {
		t.Fatal(err)
	}
	expect("the emptied volume", disk, true)
}
