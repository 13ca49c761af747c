//go:build integration

package docker

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// mounting adds a volume and its mounts.
func mounting(name string, source corev1.VolumeSource, mounts ...corev1.VolumeMount) changeSpec {
	return func(p *corev1.PodSpec, c *corev1.Container) {
		p.Volumes = append(p.Volumes, corev1.Volume{Name: name, VolumeSource: source})
		for _, m := range mounts {
			m.Name = name
			c.VolumeMounts = append(c.VolumeMounts, m)
		}
	}
}

func TestNestedMounts(t *testing.T) {
	f := sharedFixture(t)
	config := corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{}}
	secret := corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{}}
	empty := corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}
	write := func(t *testing.T, p *corev1.Pod, volume string, files ...runtime.File) {
		check(t, f.WriteFiles(t.Context(), p, volume, files))
	}

	t.Run("stay when the outer volume changes", func(t *testing.T) {
		const script = "cd /app; echo started; until grep -q 2 other; do sleep 0.05; done; " +
			"cat key d/key d/other certs/db/key d/sub/key; echo; echo end"
		p := podWith("over", script, withUser(1000),
			mounting("config", config, corev1.VolumeMount{MountPath: "/app"}),
			mounting("secret", secret,
				corev1.VolumeMount{MountPath: "/app/key", SubPath: "key"},
				corev1.VolumeMount{MountPath: "/app/d/key", SubPath: "key"},
				corev1.VolumeMount{MountPath: "/app/d/sub"},
				corev1.VolumeMount{MountPath: "/app/certs/db"}))
		version := func(n string) {
			write(t, p, "config", newFile("key", n), newFile("other", n), newFile("d/key", n), newFile("d/other", n))
		}
		version("1")
		write(t, p, "secret", newFile("key", "s"))
		f.run(t, p)
		f.awaitLine(t, p, "started")
		version("2")
		if got := f.awaitLine(t, p, "end"); got != "started\nss2ss\nend\n" {
			t.Errorf("got %q", got)
		}
	})

	t.Run("inside read-only volumes", func(t *testing.T) {
		p := podWith("readonly", "cat /ro/a/b/key /ro/file /sub/in/key /etc/key", withUser(1000),
			mounting("empty", empty,
				corev1.VolumeMount{MountPath: "/ro", ReadOnly: true},
				corev1.VolumeMount{MountPath: "/sub", SubPath: "sub", ReadOnly: true}),
			mounting("config", config,
				corev1.VolumeMount{MountPath: "/ro/a/b"},
				corev1.VolumeMount{MountPath: "/ro/file", SubPath: "key"},
				corev1.VolumeMount{MountPath: "/sub/in"},
				corev1.VolumeMount{MountPath: "/etc"}))
		write(t, p, "config", newFile("key", "c"))
		if got := f.output(t, p); got != "cccc" {
			t.Errorf("got %q", got)
		}
	})

	t.Run("subPath of a tmpfs is sticky", func(t *testing.T) {
		memory := corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{Medium: corev1.StorageMediumMemory}}
		p := podWith("sticky", "stat -c %A /whole /whole/a /sub", fsGroup(123, "Always"), mounting("v", memory,
			corev1.VolumeMount{MountPath: "/whole"}, corev1.VolumeMount{MountPath: "/sub", SubPath: "a/b"}))
		if got := f.output(t, p); got != strings.Repeat("drwxrwsrwt\n", 3) {
			t.Errorf("got %q", got)
		}
	})

	t.Run("token belongs to runAsUser", func(t *testing.T) {
		projected := corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{
			{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Path: "token"}},
		}}}
		p := podWith("token", "stat -Lc %u:%a /t/token /t/other; cat /t/token", withUser(1000),
			mounting("v", projected, corev1.VolumeMount{MountPath: "/t"}))
		write(t, p, "v", newFile("other", ""), runtime.File{Path: "token", Mode: 0o600, Data: []byte("t")})
		if got := f.output(t, p); got != "1000:600\n0:644\nt" {
			t.Errorf("got %q", got)
		}
	})

	// The kernel may have no NFS client, so this stops before the engine mounts the share.
	t.Run("inline nfs is a volume of the engine", func(t *testing.T) {
		nfs := corev1.VolumeSource{NFS: &corev1.NFSVolumeSource{Server: "127.0.0.1", Path: "/media", ReadOnly: true}}
		p := podWith("nfs", "true", mounting("v", nfs, corev1.VolumeMount{MountPath: "/media"}))
		cfg := runtime.ContainerConfig{Pod: p, Container: &p.Spec.Containers[0]}
		mounts, err := f.mounter.prepareMounts(t.Context(), runtime.Sandbox{}, cfg)
		check(t, err)
		made, err := f.engine.InspectVolume(t.Context(), mounts.all[0].Source)
		check(t, err)
		if o := made.Options; o["type"] != "nfs" || o["device"] != ":/media" || !mounts.all[0].ReadOnly {
			t.Errorf("mount %+v of a volume with the options %v", mounts.all[0], o)
		}
	})
}

func newFile(path, text string) runtime.File {
	return runtime.File{Path: path, Mode: 0o644, Data: []byte(text)}
}

// A container may start before its token has arrived, and must see the token when it does.
func (f *fixture) testAccountVolume(t *testing.T) {
	p := pod("account", "sleep", "600")
	check(t, f.WriteFiles(t.Context(), p, runtime.ServiceAccountVolume, nil))
	s, err := f.EnsureSandbox(t.Context(), p)
	check(t, err)
	c := &p.Spec.Containers[0]
	id, err := f.EnsureImage(t.Context(), c.Image, corev1.PullIfNotPresent, nil)
	check(t, err)
	check(t, f.StartContainer(t.Context(), s, runtime.ContainerConfig{
		Pod:                 p,
		Container:           c,
		ImageID:             id,
		Command:             c.Command,
		MountServiceAccount: true,
	}))
	check(t, f.WriteFiles(t.Context(), p, runtime.ServiceAccountVolume, []runtime.File{newFile("token", "abc\n")}))
	check(t, f.WriteFiles(t.Context(), p, runtime.ServiceAccountVolume, nil)) // as after a restart of the agent
	const script = "cd " + runtime.ServiceAccountPath + "; cat token; grep -o 'serviceaccount tmpfs r[ow]' /proc/mounts"
	if got, want := f.shell(t, f.container(t, p), script), "abc\nserviceaccount tmpfs ro\n"; got != want {
		t.Errorf("the container sees %q, want %q", got, want)
	}
}
