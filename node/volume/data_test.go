package volume

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestOpenDeclaredVolumeNeedsAnExistingDirectory(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	check(t, err)
	link, file, absent := filepath.Join(dir, "link"), filepath.Join(dir, "file"), filepath.Join(dir, "absent")
	check(t, errors.Join(os.Symlink(dir, link), os.WriteFile(file, nil, fileMode)))
	data := NewManager(Config{DataDir: t.TempDir()})
	for path, want := range map[string]string{dir: dir, link: dir, file: "", absent: "", ".": ""} {
		for _, source := range []corev1.PersistentVolumeSource{
			{HostPath: &corev1.HostPathVolumeSource{Path: path}},
			{Local: &corev1.LocalVolumeSource{Path: path}},
		} {
			pv := &corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{PersistentVolumeSource: source}}
			got, _, err := data.OpenVolume(t.Context(), pv)
			if got != want || (err == nil) != (want != "") || errors.Is(err, runtime.ErrNoData) != (path == absent) {
				t.Errorf("open %s: %q, %v, want %q", path, got, err, want)
			}
		}
	}
}
