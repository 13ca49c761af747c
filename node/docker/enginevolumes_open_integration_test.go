//go:build integration

package docker

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestShareIsOpenedWithoutAPod(t *testing.T) {
	base := newFixture(t)
	share := filepath.Join(base.host.Dir, "share")
	check(t, os.Mkdir(share, 0o755))
	pv := localVolume("pv-share", "1Gi", map[string]string{"type": "none", "o": "bind", "device": share})
	pv.Spec.CSI.Driver = provision.DockerVolumes
	f := base.withPV(pv)
	if _, _, err := f.OpenVolume(t.Context(), &pv); !errors.Is(err, runtime.ErrNoData) {
		t.Errorf("open a volume that no Pod has used: %v, want %v", err, runtime.ErrNoData)
	}
	pv.Annotations = map[string]string{provision.NodesAnnotation: "other"}
	if _, _, err := f.OpenVolume(t.Context(), &pv); err == nil || errors.Is(err, runtime.ErrNoData) {
		t.Errorf("open a volume that another node has used: %v, want an error that does not say it is empty", err)
	}
	wantHelpers := func(when string, want int) {
		t.Helper()
		if list, err := f.engine.List(t.Context(), engine.LabelHelper); len(list) != want || err != nil {
			t.Errorf("%s: %d helpers (%v), want %d", when, len(list), err, want)
		}
	}

	f.runScript(t, "writes", "echo kept >/v/f")
	dir, release, err := f.OpenVolume(t.Context(), &pv)
	check(t, err)
	check(t, f.DiscardStaged(t.Context(), nil))
	if got, err := os.ReadFile(filepath.Join(dir, "f")); string(got) != "kept\n" {
		t.Errorf("%s has %q (%v), want the Pod's file", dir, got, err)
	}
	release()
	wantHelpers("after the release", 0)

	_, _, err = f.OpenVolume(t.Context(), &pv)
	check(t, err)
	check(t, f.reopen(t).DiscardStaged(t.Context(), nil))
	wantHelpers("after a restart", 0)
}

func TestCleanupDeletesStagedVolumes(t *testing.T) {
	f, pv := newFixture(t), localVolume("pv-staged", "16Mi", nil)
	_, err := f.StageVolume(t.Context(), &pv)
	check(t, err)
	check(t, f.reopen(t).Cleanup(t.Context()))
	if left, err := os.ReadDir(f.VolumesDir()); len(left) > 0 || err != nil {
		t.Errorf("left behind: %v (%v)", left, err)
	}
}
