//go:build integration

package docker

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// withMountOptions gives the Pod's mounts Docker options.
func withMountOptions(p *corev1.Pod, options map[string]dockeropts.MountOptions) *corev1.Pod {
	p.Annotations = map[string]string{}
	dockeropts.ContainerOptions{Mounts: options}.Annotate(p.Annotations, p.Spec.Containers[0].Name)
	return p
}

func TestMountOptions(t *testing.T) {
	engine := newFixture(t)
	engine.addDatabaseImage(t)
	attributes := map[string]string{dockeropts.SizeAttribute: dockeropts.OpenSize, dockeropts.RootModeAttribute: "0755"}
	filling := func(name, at, script string) *corev1.Pod {
		p := podWith(name, "cd "+at+"; "+script, database, withClaim(corev1.VolumeMount{MountPath: at}))
		return withMountOptions(p, map[string]dockeropts.MountOptions{at: {Fill: true}})
	}
	expect := func(t *testing.T, got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	const list = "stat -c %u:%a .; ls -A"

	t.Run("an empty volume is filled once", func(t *testing.T) {
		f := engine.withPV(localVolume("filled", "1Gi", attributes))
		var both sync.WaitGroup
		for _, name := range []string{"first", "second"} {
			both.Go(func() { expect(t, f.output(t, filling(name, "/v/data", list)), "999:700\nseed\n") })
		}
		both.Wait()
		f.output(t, filling("writer", "/v/data", "mv seed rows"))
		expect(t, f.output(t, filling("third", "/v/data", list)), "999:700\nrows\n")
	})

	t.Run("a path that the image lacks", func(t *testing.T) {
		f := engine.withPV(localVolume("plain", "1Gi", attributes))
		expect(t, f.output(t, filling("owner", "/new", list+"; chown 5 .")), "0:755\n")
		expect(t, f.output(t, filling("user", "/new", list)), "5:755\n")
	})

	t.Run("a restored volume is not filled", func(t *testing.T) {
		pv := localVolume("restored", "1Gi", attributes)
		pv.Annotations = map[string]string{object.RestoredFromAnnotation: "old"}
		expect(t, engine.withPV(pv).output(t, filling("restored", "/v/data", list)), "0:755\n")
	})

	t.Run("files, with other mounts inside", func(t *testing.T) {
		p, host := pod("files", "sh", "-c", "cd /w; ls -A; stat -c '%F %u:%a' run link; ls -A share host; "+
			"grep -c 'w/share .*size=1024k' /proc/mounts; touch x host/x 2>&1"), t.TempDir()
		check(t, os.WriteFile(filepath.Join(host, "h"), nil, 0o644))
		projected := corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{}}
		p.Spec.Volumes = []corev1.Volume{
			{Name: "files", VolumeSource: projected},
			{Name: "host", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: host}}},
		}
		p.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{
			{Name: "files", MountPath: "/w", SubPath: "content"},
			{Name: "files", MountPath: "/w/share", SubPath: "flags"},
			{Name: "host", MountPath: "/w/host", ReadOnly: true},
		}
		withMountOptions(p, map[string]dockeropts.MountOptions{
			"/w/share": {Fill: true, Share: &dockeropts.Share{Type: "tmpfs", Device: "tmpfs"}},
			"/w/host":  {Relabel: "z", MustExist: true, Recursive: "enabled"},
		})
		options := dockeropts.FileOptions{UID: 7, Links: map[string]string{"content/link": "run"}}
		dockeropts.PodOptions{Files: map[string]dockeropts.FileOptions{"files": options}}.Annotate(p.Annotations)
		check(t, engine.WriteFiles(t.Context(), p, "files", []runtime.File{
			{Path: "content/run", Mode: 0o755, Data: []byte("1")},
			{Path: "flags", Mode: 0o644, Data: []byte("size=1m\n")},
		}))
		got := engine.output(t, p)
		for _, want := range []string{
			"host\nlink\nrun\nshare\nregular file 7:755\nsymbolic link 0:777\nhost:\nh\n\nshare:\n1\n",
			"touch: x: Read-only file system\ntouch: host/x: Read-only file system\n",
		} {
			if !strings.Contains(got, want) {
				t.Errorf("got %q, want %q in it", got, want)
			}
		}
	})

	t.Run("a claim's file that must exist is awaited", func(t *testing.T) {
		f := engine.withPV(localVolume("awaited", "1Gi", attributes))
		reader := func(name string) *corev1.Pod {
			p := podWith(name, "cat /a.yml", withClaim(corev1.VolumeMount{MountPath: "/a.yml", SubPath: "conf/a.yml"}))
			return withMountOptions(p, map[string]dockeropts.MountOptions{"/a.yml": {MustExist: true}})
		}
		err := f.start(t, reader("early"), 0)
		if err == nil {
			t.Fatal("the container has started without its file")
		}
		_, file, _ := strings.Cut(strings.TrimSuffix(err.Error(), " on this node"), "copy it to ")
		check(t, os.WriteFile(file, []byte("a: 1\n"), 0o644))
		expect(t, f.output(t, reader("late")), "a: 1\n")
	})

	t.Run("a path that must exist is not created", func(t *testing.T) {
		missing := &corev1.HostPathVolumeSource{Path: filepath.Join(t.TempDir(), "missing")}
		p := podWith("missing", "true", withVolume(corev1.VolumeSource{HostPath: missing}, corev1.VolumeMount{}))
		err := engine.start(t, withMountOptions(p, map[string]dockeropts.MountOptions{"/v": {MustExist: true}}), 0)
		if _, statErr := os.Stat(missing.Path); err == nil || statErr == nil {
			t.Errorf("start: %v; stat: %v", err, statErr)
		}
	})
}
