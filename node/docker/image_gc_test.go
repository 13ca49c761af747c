//go:build integration

package docker

import (
	"errors"
	"io"
	"log"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/image"
	"github.com/google/go-containerregistry/pkg/registry"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/docker/images"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// testRegistry is a registry on loopback, and the fixture that pulls from it.
type testRegistry struct {
	*fixture
	t      *testing.T
	prefix string
	ids    map[string]string // IDs of the images that Mainstay has pulled, by name
}

// publish puts one new image into the registry under the given names, and leaves no trace of it on the engine.
func (s *testRegistry) publish(names ...string) {
	const source = "source:1"
	s.host.BinaryImage(s.t, "helper/pause/amd64.s", source) // it is never run, so any small file will do
	for _, name := range names {
		s.push(s.t, source, s.prefix+name)
	}
	_, err := s.engine.API().ImageRemove(s.t.Context(), source, image.RemoveOptions{})
	check(s.t, err)
}

// ensure has Mainstay pull images.
func (s *testRegistry) ensure(policy corev1.PullPolicy, names ...string) {
	for _, name := range names {
		id, err := s.EnsureImage(s.t.Context(), s.prefix+name, policy, nil)
		check(s.t, err)
		s.ids[name] = id
	}
}

// pullManually pulls an image without Mainstay.
func (s *testRegistry) pullManually(ref string) {
	messages, err := s.engine.API().ImagePull(s.t.Context(), ref, image.PullOptions{})
	check(s.t, err)
	check(s.t, errors.Join(images.ReadProgress(messages, func(images.Progress) {}), messages.Close()))
}

func (s *testRegistry) has(id string) bool {
	return s.host.GetIfExists(s.t, "/images/"+id+"/json", new(any))
}

// digest returns the digest reference of an image in the registry that is not on the engine.
func (s *testRegistry) digest(name string) string {
	s.pullManually(s.prefix + name)
	found, err := s.engine.InspectImage(s.t.Context(), s.prefix+name)
	check(s.t, err)
	s.host.API(s.t, "DELETE", "/images/"+s.prefix+name, nil, nil)
	return found.RepoDigests[0]
}

func TestDiskGarbageCollection(t *testing.T) {
	f := newFixture(t)
	t.Run("what an eviction frees is measured and removed", f.testDiskUseIsFreed)
	t.Run("only Mainstay's own unused images are removed", f.testImageGC)
}

// testImageGC checks P12 for images.
func (f *fixture) testImageGC(t *testing.T) {
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	s := &testRegistry{fixture: f, t: t, ids: map[string]string{}}
	s.prefix = strings.TrimPrefix(server.URL, "http://") + "/"
	ctx := t.Context()
	kept := []string{"before:1", "untagged:1", "tagged:1", "foreign:1", "needed:1", "again:1"}
	for _, name := range append([]string{"recent:1", "moved:1", "pinned:1"}, kept...) {
		s.publish(name)
	}
	s.publish("twice:1", "twice:2", "elsewhere:1")
	pinned := strings.TrimPrefix(s.digest("pinned:1"), s.prefix)

	s.pullManually(s.prefix + "before:1")
	s.pullManually(s.digest("untagged:1"))
	s.ensure(corev1.PullAlways, kept...)
	s.ensure(corev1.PullAlways, "recent:1", "moved:1", "twice:1", "twice:2", "elsewhere:1", pinned)
	superseded := s.ids["moved:1"]
	s.publish("moved:1") // also takes the tag from the old image
	s.ensure(corev1.PullAlways, "moved:1")
	check(t, s.engine.API().ImageTag(ctx, s.ids["tagged:1"], "mine:1"))
	foreign := &container.Config{Image: s.prefix + "foreign:1"}
	_, err := s.engine.API().ContainerCreate(ctx, foreign, nil, nil, nil, "bystander")
	check(t, err)
	s.host.API(t, "DELETE", "/images/"+s.prefix+"again:1", nil, nil)
	s.ensure(corev1.PullIfNotPresent, "recent:1")
	_, err = s.Images(ctx) // as the agent does after each change of images
	check(t, err)
	s.pullManually(s.prefix + "again:1")

	restarted := s.reopen(t)
	unused, err := restarted.UnusedImages(ctx, []string{s.prefix + "needed:1"})
	check(t, err)
	var listed []string
	for _, image := range unused {
		listed = append(listed, image.ID)
		check(t, restarted.RemoveUnusedImage(ctx, image))
	}
	want := []string{superseded, s.ids["twice:1"], s.ids[pinned], s.ids["moved:1"], s.ids["recent:1"]}
	if !slices.Equal(listed, want) || slices.ContainsFunc(want, s.has) {
		t.Errorf("removed %+v, want in this order %v", unused, want)
	}
	for _, name := range kept {
		if !s.has(s.prefix + name) {
			t.Errorf("%s was removed", name)
		}
	}
	if !s.has(s.pause.Name) || !s.has(busybox) {
		t.Error("the sandbox image or an imported image was removed")
	}

	unused, err = restarted.UnusedImages(ctx, nil)
	check(t, err)
	if len(unused) != 1 {
		t.Fatalf("unused: %+v, want the image that is no longer needed", unused)
	}
	_, err = restarted.EnsureImage(ctx, s.prefix+"needed:1", corev1.PullIfNotPresent, nil)
	check(t, err)
	if err := restarted.RemoveUnusedImage(ctx, unused[0]); !errors.Is(err, runtime.ErrImageInUse) {
		t.Errorf("removing an image that a Pod has just asked for: %v", err)
	}
}

func (f *fixture) testDiskUseIsFreed(t *testing.T) {
	p := pod("writer", "sh", "-c", `cd /v; touch $(seq 200); cd /tmp; touch $(seq 300); echo done; sleep 600`)
	emptyDir(corev1.VolumeMount{})(&p.Spec, &p.Spec.Containers[0])
	c := f.run(t, p)
	f.awaitLine(t, p, "done")
	info, err := f.Info(t.Context())
	check(t, err)
	device := info.Available.NodeFS[0].Device
	use, err := f.DiskUse(t.Context(), p)
	check(t, err)
	if use.Layers.Inodes < 300 || use.Layers.Inodes > 350 || use.Files[device].Inodes != 202 {
		t.Errorf("%+v, want about 300 inodes in the layer, and a directory, 200 files and a log on %d", use, device)
	}
	check(t, errors.Join(f.StopContainer(t.Context(), c.ID, 0), f.EndSandbox(t.Context(), p.UID)))
	check(t, errors.Join(f.RemoveContainer(t.Context(), c.ID), f.RemoveEmptyDirs(t.Context(), p)))
	use, err = f.DiskUse(t.Context(), p)
	check(t, err)
	if use.Layers.Inodes != 0 || use.Files[device].Inodes != 0 {
		t.Errorf("after the cleanup: %+v", use)
	}
	if left := f.listedPod(t, f.reopen(t), p); left.Sandbox.ID == "" || len(left.Pod.Spec.Containers) != 1 {
		t.Errorf("the engine has forgotten the Pod: %+v", left)
	}
	check(t, f.RemovePod(t.Context(), p.UID)) // which leaves the sandbox image unused
}
