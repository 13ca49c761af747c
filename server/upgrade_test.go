package server

import (
	"os"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// The snapshot was saved by `mainstay snapshot save` of commit 05c2283, from a throwaway cluster that ran the
// repository beside it. That version stored the objects of Flux, cert-manager and Traefik as custom resources.
func TestCustomResourcesOfLevel5TakeEffect(t *testing.T) {
	t.Parallel()
	const savedReleaseUID = "139bc64d-a302-4b2a-8527-6a1ea24bc5ef"
	s := newFixture(t, map[string]string{"README": ""})
	if err := os.CopyFS(s.repo, os.DirFS("testdata/level5/repo")); err != nil {
		t.Fatal(err)
	}
	s.commit(t, nil)
	s.restore(t, "testdata/level5/snapshot.mainstay")
	running, _ := s.startUp(t)
	check := func(step string) {
		t.Helper()
		until(t, running, step+": the Deployment and the chart run", activeAndConverged(s.head(t), 2))
		until(t, running, step+": the certificate is issued", func(r state.Reader) bool {
			_, ok := state.Get[*corev1.Secret](r, state.Key{Namespace: "shop", Name: "wiki-tls"})
			return ok
		})
		view := running.store.View()
		var custom []string
		for stored := range state.List[*object.CustomObject](view, "") {
			kind := stored.Unwrap().Kind
			custom = append(custom, kind)
			if kind == "HelmRelease" && stored.UID != savedReleaseUID {
				t.Errorf("%s: the HelmRelease was created again", step)
			}
		}
		slices.Sort(custom)
		if diff := cmp.Diff([]string{"HelmRelease", "Kustomization"}, custom); diff != "" {
			t.Errorf("%s: custom resources (-want +got):\n%s", step, diff)
		}
		if n := state.Len[*traefikapi.IngressRoute](view); n != 1 {
			t.Errorf("%s: %d IngressRoutes, want 1", step, n)
		}
	}
	check("after the upgrade")
	pods := servertest.UIDs(running.store.View())

	s.commit(t, map[string]string{"crds.yaml": "# The kinds are built in.\n"})
	check("without the definitions")
	if got := servertest.UIDs(running.store.View()); !slices.Equal(got, pods) {
		t.Errorf("Pods = %v, want %v", got, pods)
	}
}
