package discovery

import (
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery/fake"
	"k8s.io/client-go/restmapper"
	clienttesting "k8s.io/client-go/testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestVersionsByGroupPutsPreferredVersionFirst(t *testing.T) {
	var kinds []object.Kind
	for _, apiVersion := range []string{"b/v1beta1", "a/v1", "b/v2", "b/v1"} {
		kinds = append(kinds, object.Kind{GroupVersionKind: schema.FromAPIVersionAndKind(apiVersion, "Thing")})
	}
	if got, want := fmt.Sprint(versionsByGroup(kinds)), "[[b/v2 b/v1 b/v1beta1] [a/v1]]"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// kubectl prefers the first group, and velero.io comes after mainstay.dev.
func TestKubectlPrefersCustomResourcesNamedBackups(t *testing.T) {
	ours := resourceList([]object.Kind{object.KindFor[*object.Backup]()})
	velero := resourceList([]object.Kind{{
		GroupVersionKind: schema.FromAPIVersionAndKind("velero.io/v1", "Backup"), Resource: "backups", Custom: true,
	}})
	for plainMeans, served := range map[string][]*metav1.APIResourceList{
		"mainstay.dev": {&ours},
		"velero.io":    {&ours, &velero},
	} {
		client := &fake.FakeDiscovery{Fake: &clienttesting.Fake{Resources: served}}
		groups, err := restmapper.GetAPIGroupResources(client)
		if err != nil {
			t.Fatal(err)
		}
		mapper := restmapper.NewShortcutExpander(restmapper.NewDiscoveryRESTMapper(groups), client, nil)
		for name, want := range map[string]string{
			"backups": plainMeans, "backup": plainMeans,
			"backups.mainstay.dev": "mainstay.dev", "backup.mainstay.dev": "mainstay.dev",
		} {
			got, err := mapper.ResourceFor(schema.ParseGroupResource(name).WithVersion(""))
			if got.Group != want {
				t.Errorf("with %d groups, %s means %v (%v), want the group %s", len(served), name, got, err, want)
			}
		}
	}
}
