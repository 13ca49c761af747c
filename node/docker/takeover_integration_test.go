//go:build integration

package docker

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	enginevolume "github.com/docker/docker/api/types/volume"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// composeUp starts a container of a project as Compose would, and waits until it has run a script.
func (f *fixture) composeUp(t *testing.T, project, image, script string, binds ...string) (id string) {
	t.Helper()
	labels := map[string]string{
		engine.ComposeProjectLabel: project,
		engine.ComposeServiceLabel: "main",
		engine.ComposeOneOffLabel:  "False",
	}
	config := &container.Config{Image: image, Cmd: []string{"sleep", "600"}, Labels: labels}
	host := &container.HostConfig{NetworkMode: "none", Binds: binds}
	created, err := f.engine.API().ContainerCreate(t.Context(), config, host, nil, nil, project+"_main_1")
	check(t, err)
	check(t, f.engine.StartContainerByID(t.Context(), created.ID))
	code, out, err := f.Exec(t.Context(), created.ID, []string{"sh", "-c", script})
	if check(t, err); code != 0 {
		t.Fatalf("%s: %s", script, out)
	}
	return created.ID
}

func takingOver(name string, takeover dockeropts.Takeover) corev1.PersistentVolume {
	pv := localVolume(name, "1Gi", map[string]string{"size": "open"})
	text, _ := json.Marshal(takeover)
	pv.Annotations = map[string]string{dockeropts.TakeoverRecord.Key: string(text)}
	return pv
}

func wantWait(t *testing.T, err error, reason, text string) {
	t.Helper()
	wait, ok := errors.AsType[*runtime.WaitError](err)
	if !ok || wait.Reason != reason || !strings.Contains(wait.Message, text) {
		t.Fatalf("err = %v, want %s with %q", err, reason, text)
	}
}

// outputOf runs a Pod to its end, and removes it.
func (f *fixture) outputOf(t *testing.T, p *corev1.Pod) string {
	t.Helper()
	out := f.output(t, p)
	check(t, f.RemovePod(t.Context(), p.UID))
	return out
}

// backedUp returns a file of a volume, as backups and moves see it.
func (f *fixture) backedUp(t *testing.T, pv corev1.PersistentVolume, file string) string {
	t.Helper()
	dir, release, err := f.OpenVolume(t.Context(), &pv)
	check(t, err)
	defer release()
	text, err := os.ReadFile(filepath.Join(dir, file))
	check(t, err)
	return string(text)
}

func (f *fixture) prune(t *testing.T) {
	t.Helper()
	_, err := f.engine.API().VolumesPrune(t.Context(), filters.NewArgs())
	check(t, err)
}

// The test prunes volumes, so it has an engine of its own.
func TestP12Takeover(t *testing.T) {
	f := newFixture(t)
	f.addDatabaseImage(t)
	t.Run("named volume", f.testNamedTakeover)
	t.Run("image's volume", f.testImageVolumeTakeover)
	t.Run("new image volume", f.testNewImageVolume)
	t.Run("external volume", f.testExternalVolume)
}

func (f *fixture) testNamedTakeover(t *testing.T) {
	ctx, data := t.Context(), withClaim(corev1.VolumeMount{})
	old := f.composeUp(t, "shop", busybox, "echo old >/v/rows", "shop_data:/v")
	takeover := dockeropts.Takeover{Project: "shop", DockerVolume: dockeropts.DockerVolume{Name: "shop_data"}}
	plain := takingOver("named", takeover)
	takeover.Adopt = true
	adopting := takingOver("named", takeover)

	p := podWith("named", "echo new >>/v/rows; cat /v/rows", data)
	p.Annotations = map[string]string{dockeropts.PodOptionKey("project"): "shop"}
	_, err := f.EnsureSandbox(ctx, p)
	wantWait(t, err, dockeropts.WaitingForTakeover, "(shop_main_1): run `docker compose -p shop stop`")
	check(t, f.engine.ForceRemove(ctx, old))
	wantWait(t, f.withPV(plain).start(t, p, 0), dockeropts.WaitingForTakeover, "adopt: true")
	other := f.composeUp(t, "other", busybox, "true", "shop_data:/v")
	wantWait(t, f.withPV(adopting).start(t, p, 0), dockeropts.WaitingForTakeover, "docker stop other_main_1")
	check(t, f.engine.ForceRemove(ctx, other))
	f.prune(t)
	if got := f.withPV(adopting).outputOf(t, p); got != "old\nnew\n" {
		t.Errorf("the Pod has read %q", got)
	}

	check(t, f.engineVolumes.helpers.RemoveAll(ctx, engine.LabelHelper))
	check(t, f.ProtectVolumes(ctx))
	f.prune(t)
	if got := f.withPV(plain).runScript(t, "without-adopt", "cat /v/rows"); got != "old\nnew\n" {
		t.Errorf("without adopt, the next Pod has read %q", got)
	}
	if got := f.backedUp(t, plain, "rows"); got != "old\nnew\n" {
		t.Errorf("a backup has read %q", got)
	}

	f.testDockerVolumeIsNewerThanBackup(t, takingOver("restored", takeover))
	check(t, f.EraseVolume(ctx, "named"))
	check(t, f.engine.ForceRemove(ctx, f.composeUp(t, "shop", busybox, "grep new /v/rows", "shop_data:/v")))
	check(t, f.engine.API().VolumeRemove(ctx, "shop_data", false)) // nothing holds it any more
}

// A cluster that has lost its data directory restores each claim, although the Docker volume is still there.
func (f *fixture) testDockerVolumeIsNewerThanBackup(t *testing.T, pv corev1.PersistentVolume) {
	restored := pv.DeepCopy()
	restored.Annotations = map[string]string{object.RestoredFromAnnotation: "history"}
	dir, err := f.StageVolume(t.Context(), restored)
	check(t, err)
	check(t, os.WriteFile(filepath.Join(dir, "rows"), []byte("old\n"), 0o644))
	check(t, f.PublishVolume(t.Context(), restored))
	if got := f.withPV(pv).runScript(t, "restored", "cat /v/rows"); got != "old\nnew\n" {
		t.Errorf("after a restore, the Pod has read %q", got)
	}
	check(t, f.EraseVolume(t.Context(), pv.Name))
}

func keepingImageVolumes(name, script string) *corev1.Pod {
	p := podWith(name, script, database, func(spec *corev1.PodSpec, c *corev1.Container) {
		claim := corev1.Volume{Name: "kept"}
		claim.PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}
		emptyDir(corev1.VolumeMount{})(spec, c) // above the VOLUME
		spec.Volumes = append(spec.Volumes, claim)
	})
	p.Annotations = map[string]string{}
	dockeropts.ContainerOptions{ImageVolumes: "kept"}.Annotate(p.Annotations, p.Spec.Containers[0].Name)
	return p
}

func (f *fixture) testImageVolumeTakeover(t *testing.T) {
	ctx := t.Context()
	old := f.composeUp(t, "blog", dbImage, "echo old >/v/data/rows")
	check(t, f.engine.Stop(ctx, old, 0))
	p := keepingImageVolumes("unnamed", "echo new >>/v/data/rows")
	plain := takingOver("unnamed", dockeropts.Takeover{Project: "blog"})
	wantWait(t, f.withPV(plain).start(t, p, 0), dockeropts.WaitingForTakeover, "blog_main_1 on this node has the data")
	f.withPV(takingOver("unnamed", dockeropts.Takeover{Project: "blog", Adopt: true})).outputOf(t, p)

	check(t, f.engine.StartContainerByID(ctx, old))
	if _, out, err := f.Exec(ctx, old, []string{"cat", "/v/data/rows"}); string(out) != "old\nnew\n" {
		t.Errorf("the old container has read %q, %v", out, err)
	}
	check(t, f.engine.ForceRemove(ctx, old)) // with its anonymous volumes, unless they are in use
	f.prune(t)
	if got := f.backedUp(t, plain, "v/data/rows"); got != "old\nnew\n" {
		t.Errorf("a backup has read %q", got)
	}

	check(t, f.EraseVolume(ctx, "unnamed"))
	if left, err := f.engine.API().VolumeList(ctx, enginevolume.ListOptions{}); len(left.Volumes) != 1 {
		t.Errorf("%d Docker volumes are left (%v), want the anonymous one", len(left.Volumes), err)
	}
}

// P13: the next Pod gets what the last one has written to a VOLUME of the image.
func (f *fixture) testNewImageVolume(t *testing.T) {
	p := keepingImageVolumes("first", "stat -c %u:%a /v/data; echo new >>/v/data/seed")
	wantWait(t, f.start(t, p, 0), dockeropts.RequestingVolume, "VOLUME /v/data")
	bound := f.withPV(takingOver("fresh", dockeropts.Takeover{Project: "fresh", Adopt: true}))
	got := bound.outputOf(t, p) + bound.outputOf(t, keepingImageVolumes("second", "cat /v/data/seed"))
	if want := "999:700\nseed\nnew\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func (f *fixture) testExternalVolume(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	pv := takingOver("external",
		dockeropts.Takeover{DockerVolume: dockeropts.DockerVolume{Name: "media", External: true}})
	p := podWith("external", "echo new >/v/rows", withClaim(corev1.VolumeMount{}))
	wantWait(t, f.withPV(pv).start(t, p, 0), dockeropts.WaitingForTakeover, "docker volume create media")

	options := map[string]string{"type": "none", "o": "bind", "device": dir} // only the engine mounts it
	_, err := f.engine.API().VolumeCreate(ctx, enginevolume.CreateOptions{Name: "media", DriverOpts: options})
	check(t, err)
	f.withPV(pv).outputOf(t, p)
	if got := f.backedUp(t, pv, "rows"); got != "new\n" {
		t.Errorf("a backup has read %q", got)
	}

	check(t, f.engine.API().VolumeRemove(ctx, "media", false))
	listed, err := f.Volumes(ctx)
	if slices.ContainsFunc(listed, func(v corev1.PersistentVolume) bool { return v.Name == pv.Name }) || err != nil {
		t.Errorf("the volume is listed without its Docker volume (%v)", err)
	}
	if err := f.withPV(pv).start(t, p, 0); !errors.Is(err, runtime.ErrNoData) {
		t.Errorf("err = %v, want the data to be reported as lost", err)
	}
}
