package storage

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/test/tier"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newStore returns an empty store that uses no project quotas, even if this host's disk has them. Whatever is
// mounted in it is unmounted when the test ends.
func newStore(t testing.TB) *Store {
	t.Helper()
	s := New(filepath.Join(t.TempDir(), "volumes"))
	s.checkQuotas = func(string) error { return errors.New("no quotas here") }
	t.Cleanup(func() { check(t, s.Release(context.Background())) })
	return s
}

// volumeOf returns a volume with this capacity. size is the value of SizeParameter: with UnlimitedSize, the capacity is
// not enforced.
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

func TestDataSurvivesRemount(t *testing.T) {
	for _, size := range tier.Size([]string{UnlimitedSize}, []string{"", UnlimitedSize}) { // an image needs root
		t.Run("size="+size, func(t *testing.T) {
			s := newStore(t)
			pv := volumeOf("data", "64Mi", size)
			dir := mount(t, s, pv)
			if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
				t.Errorf("a new volume has %v, %v, want nothing", entries, err)
			}
			if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != worldWritable {
				t.Errorf("%v, %v, want that every user may write", info, err)
			}
			write(t, dir, "f", "kept")
			check(t, s.Release(t.Context()))
			wantFile(t, mount(t, New(s.dir), pv), "f", "kept")
		})
	}
}

func TestVolumeNameCannotEscapeStore(t *testing.T) {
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

func TestCancelledPublishLeavesVolumeStaged(t *testing.T) {
	s, pv := newStore(t), volumeOf("data", "16Mi", UnlimitedSize)
	_, err := s.Stage(t.Context(), pv)
	check(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.Publish(ctx, pv); !errors.Is(err, context.Canceled) || s.Has(pv.Name) {
		t.Errorf("error %v, published %t, want a cancellation", err, s.Has(pv.Name))
	}
}
