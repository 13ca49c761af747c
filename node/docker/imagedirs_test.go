//go:build integration

package docker

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

const dbImage = "db:1"

// addDatabaseImage creates dbImage, which has VOLUME /v/data with a file in it, and returns its ID.
func (f *fixture) addDatabaseImage(t *testing.T) string {
	t.Helper()
	const script = "mkdir -p /v/data; echo seed >/v/data/seed; chown -R 999:999 /v/data; chmod 700 /v/data"
	config := &container.Config{Image: busybox, Cmd: []string{"sh", "-c", script}}
	host := &container.HostConfig{NetworkMode: "none"}
	created, err := f.engine.API().ContainerCreate(t.Context(), config, host, nil, nil, "")
	check(t, err)
	check(t, f.engine.StartContainerByID(t.Context(), created.ID))
	exited, failed := f.engine.API().ContainerWait(t.Context(), created.ID, container.WaitConditionNotRunning)
	select {
	case <-exited:
	case err := <-failed:
		t.Fatal(err)
	}
	options := container.CommitOptions{Reference: dbImage, Changes: []string{"VOLUME /v/data/"}}
	image, err := f.engine.API().ContainerCommit(t.Context(), created.ID, options)
	check(t, err)
	check(t, f.engine.ForceRemove(t.Context(), created.ID))
	return image.ID
}

func database(_ *corev1.PodSpec, c *corev1.Container) { c.Image = dbImage }

func podWith(name, script string, changes ...changeSpec) *corev1.Pod {
	p := pod(name, "sh", "-c", script)
	for _, change := range changes {
		change(&p.Spec, &p.Spec.Containers[0])
	}
	return p
}

func driverVolume(name string, options map[string]string) corev1.PersistentVolume {
	v := localVolume(name, "1Gi", options)
	v.Spec.CSI.Driver = provision.DockerVolumes
	return v
}

// P13: each kind of volume gets what a container writes to a VOLUME of its image, also if the container was created
// with an anonymous volume there.
func TestImageVolumeUsesEnclosingMount(t *testing.T) {
	engine := newFixture(t)
	image := engine.addDatabaseImage(t)
	whole := withClaim(corev1.VolumeMount{})
	host := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: t.TempDir()}}
	share := map[string]string{"type": "none", "o": "bind", "device": t.TempDir()}
	for name, tc := range map[string]struct {
		pv    corev1.PersistentVolume
		mount changeSpec
	}{
		"claim":    {localVolume("claim", "16Mi", nil), whole},
		"subpath":  {localVolume("sub", "16Mi", nil), withClaim(corev1.VolumeMount{SubPathExpr: "$(NAME)/db"})},
		"hostpath": {mount: withVolume(host, corev1.VolumeMount{})},
		"driver":   {driverVolume("driver", nil), whole},
		"share":    {driverVolume("share", share), whole},
	} {
		t.Run(name, func(t *testing.T) {
			f := engine.withPV(tc.pv)
			f.mounter.imageDirs.Store(image, []string{}) // as an agent that ignores VOLUME
			const write = "cd /v/data; echo old >rows; chown 5:6 rows; chmod 640 rows; echo written; exec sleep 600"
			old := podWith("old-"+name, write, tc.mount, database)
			f.run(t, old)
			f.awaitLine(t, old, "written")
			f.mounter.imageDirs.Delete(image)
			f.mounter.rescuer.noStrays.Store(false)
			check(t, f.RemovePod(t.Context(), old.UID))

			f.runScript(t, "new-"+name, "echo new >>/v/data/rows", tc.mount, database)
			read := "cd /v; ls -A; stat -c %u:%g:%a data data/rows; cat data/rows"
			got := f.runScript(t, "plain-"+name, read, tc.mount)
			if want := "data\n999:999:700\n5:6:640\nold\nnew\n"; got != want {
				t.Errorf("the volume has %q, want %q", got, want)
			}
		})
	}

	t.Run("new directory is as in the image", func(t *testing.T) {
		f := engine.withPV(localVolume("fresh", "16Mi", nil))
		script := "stat -c %u:%a /v/data; cat /v/data/seed; echo new >/v/data/seed"
		got := f.runScript(t, "fresh", script, database, withUser(999))
		readOnly := withClaim(corev1.VolumeMount{ReadOnly: true})
		got += f.runScript(t, "reader", "cat /v/data/seed; touch /v/data/x 2>&1", database, readOnly)
		if want := "999:700\nseed\nnew\ntouch: /v/data/x: Read-only file system\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})

	t.Run("next Pod starts before the old one stops", func(t *testing.T) {
		f := engine.withPV(localVolume("overlap", "16Mi", nil))
		f.mounter.imageDirs.Store(image, []string{})
		old := podWith("overlap", "echo old >/v/data/seed; echo written; exec sleep 600", whole, database)
		f.run(t, old)
		f.awaitLine(t, old, "written")
		f.mounter.imageDirs.Delete(image)
		f.mounter.rescuer.noStrays.Store(false)
		got := f.runScript(t, "overlap-new", "echo new >/v/data/new", database, withUser(999))
		check(t, f.RemovePod(t.Context(), old.UID))
		if got += f.runScript(t, "overlap-read", "cat /v/data/*"); got != "new\nold\n" {
			t.Errorf("got %q, want the files of both", got)
		}
	})

	t.Run("restart keeps an emptyDir", func(t *testing.T) {
		engine.mounter.imageDirs.Store(image, []string{})
		const script = "echo run >>/v/data/runs; cat /v/data/runs; echo end"
		p := podWith("restart", script, emptyDir(corev1.VolumeMount{}), database)
		engine.output(t, p)
		engine.mounter.imageDirs.Delete(image)
		engine.mounter.rescuer.noStrays.Store(false)
		first := engine.container(t, p).ID
		check(t, engine.start(t, p, 1))
		if got := engine.awaitLine(t, p, "end"); got != "run\nrun\nend\n" {
			t.Errorf("the second instance read %q", got)
		}
		check(t, engine.RemoveContainer(t.Context(), first))
		dir, err := engine.volumes.PodDir(string(p.UID))
		check(t, err)
		entries, err := os.ReadDir(volume.EmptyDirPath(dir, "v"))
		if err != nil || len(entries) != 1 {
			t.Errorf("the emptyDir has %v, %v, want the data once", entries, err)
		}
	})

	t.Run("volume is too small", func(t *testing.T) {
		v := localVolume("small", "16Mi", nil)
		f := engine.withPV(v)
		f.mounter.imageDirs.Store(image, []string{})
		p := podWith("big", "yes | head -c 20000000 >/v/data/big", whole, database)
		f.output(t, p)
		f.mounter.imageDirs.Delete(image)
		f.mounter.rescuer.noStrays.Store(false)
		if err := f.RemovePod(t.Context(), p.UID); err == nil || !strings.Contains(err.Error(), "more storage") {
			t.Fatalf("error = %v, want that there is no room", err)
		}
		v = localVolume("small", "64Mi", nil)
		_, err := f.GrowVolume(t.Context(), v.Name, *v.Spec.Capacity.Storage())
		check(t, err)
		check(t, f.RemovePod(t.Context(), p.UID))
		if got := engine.withPV(v).runScript(t, "after", "stat -c %s /v/data/big"); got != "20000000\n" {
			t.Errorf("the volume has a file of %q bytes", got)
		}
	})

	t.Run("volume of a plugin is opened through a container", func(t *testing.T) {
		check(t, engine.engineVolumes.withHelperMount(t.Context(), engineVolumeName("driver"), func(path string) error {
			rows, err := os.ReadFile(filepath.Join(path, "data", "rows"))
			if !bytes.HasPrefix(rows, []byte("old")) {
				t.Errorf("read %q", rows)
			}
			return err
		}))
	})

	t.Run("unused volume survives a prune", func(t *testing.T) {
		check(t, engine.ProtectVolumes(t.Context()))
		_, err := engine.engine.API().ContainersPrune(t.Context(), filters.NewArgs())
		check(t, err)
		_, err = engine.engine.API().VolumesPrune(t.Context(), filters.NewArgs())
		check(t, err)
		f := engine.withPV(driverVolume("driver", nil))
		if got := f.runScript(t, "pruned", "cat /v/data/rows"); got != "old\nnew\n" {
			t.Errorf("after the prune, the volume has %q", got)
		}
		check(t, engine.EraseVolume(t.Context(), "driver"))
	})
}
