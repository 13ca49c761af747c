//go:build integration

package docker

import (
	"errors"
	"io"
	"log"
	"regexp"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/image"
	"github.com/google/go-containerregistry/pkg/registry"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/docker/images"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

// push pushes a local image as ref to a registry without authentication. Afterwards the engine does not have ref.
func (f *fixture) push(t *testing.T, local, ref string) {
	t.Helper()
	check(t, f.engine.API().ImageTag(t.Context(), local, ref))
	const noCredentials = "e30=" // {}
	messages, err := f.engine.API().ImagePush(t.Context(), ref, image.PushOptions{RegistryAuth: noCredentials})
	check(t, err)
	check(t, errors.Join(images.ReadProgress(messages, func(images.Progress) {}), messages.Close()))
	_, err = f.engine.API().ImageRemove(t.Context(), ref, image.RemoveOptions{})
	check(t, err)
}

func TestImagePullPolicies(t *testing.T) {
	f := sharedFixture(t)
	server := testport.NewServer(t, registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	ref := strings.TrimPrefix(server.URL, "http://") + "/team/app:1"

	var failed *runtime.ImageError
	_, err := f.EnsureImage(t.Context(), ref, corev1.PullIfNotPresent, nil)
	isShort := regexp.MustCompile(`^pull image \S+: (\S+: not found|.*name unknown.*)$`)
	if !errors.As(err, &failed) || !isShort.MatchString(err.Error()) || strings.Contains(err.Error(), "daemon") {
		t.Errorf("an image that the registry does not have: %v", err)
	}
	f.host.BusyboxImage(t, "one:1") // differs from busybox, because an image contains its creation time
	f.push(t, "one:1", ref)
	first, err := f.EnsureImage(t.Context(), ref, corev1.PullIfNotPresent, nil)
	check(t, err)
	if same, err := f.EnsureImage(t.Context(), ref, corev1.PullIfNotPresent, nil); err != nil || same != first {
		t.Errorf("IfNotPresent gave %s (%v), want %s", same, err, first)
	}
	check(t, f.engine.API().ImageTag(t.Context(), busybox, ref)) // now the engine's image differs from the registry's
	second, err := f.EnsureImage(t.Context(), ref, corev1.PullAlways, nil)
	if err != nil || second != first {
		t.Errorf("Always gave %s (%v), want the registry's %s", second, err, first)
	}
	server.Close()
	if _, err := f.EnsureImage(t.Context(), ref, corev1.PullAlways, nil); !errors.As(err, &failed) {
		t.Errorf("Always without a registry: %v", err)
	}
}
