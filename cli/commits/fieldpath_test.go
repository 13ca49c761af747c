package commits_test

import (
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/commits"
)

func TestLeafPathsListsKeysThatNoPathCanName(t *testing.T) {
	manifest := commits.ParseManifest([]byte(`{"spec": {"": 1, "a[0]": [true], "none": {}}}`))
	got, want := commits.LeafPaths("", manifest), []string{"spec[]", "spec[a[0]][0]", "spec.none"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
