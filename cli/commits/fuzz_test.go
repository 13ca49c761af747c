package commits_test

import (
	"reflect"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/commits"
)

// FuzzFieldPath checks that the path which FindField resolves leads to the same value.
func FuzzFieldPath(f *testing.F) {
	f.Add("spec.containers[name=web].ports[0]")
	f.Add("labels[app.kubernetes.io/name]")
	manifest := commits.ParseManifest([]byte(
		`{"labels": {"app.kubernetes.io/name": "a"}, "spec": {"containers": [{"name": "web", "ports": [80]}]}}`))
	f.Fuzz(func(t *testing.T, path string) {
		resolved, want, _ := commits.FindField(manifest, path)
		if _, got, found := commits.FindField(manifest, resolved); !found || !reflect.DeepEqual(got, want) {
			t.Errorf("%q leads to %v, want %v", resolved, got, want)
		}
	})
}
