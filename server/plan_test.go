package server

import (
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

func TestPlanUploadIncludesKustomizeBases(t *testing.T) {
	t.Parallel()
	configMap := []byte("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata: {a: b}\n")
	kustomization := []byte("resources: [../../base]\n")
	for name, tc := range map[string]struct{ prefix, path string }{
		"the cluster's directory": {"apps/prod", "base/a.yaml"},
		"another directory":       {"", "../../base/a.yaml"},
	} {
		tree := uploadedTree(apiserver.PlanRequest{
			Files: map[string][]byte{"kustomization.yaml": kustomization},
			Below: "apps/prod",
			Sources: map[string][]byte{
				"apps/prod/kustomization.yaml": kustomization,
				"base/kustomization.yaml":      []byte("resources: [a.yaml]\n"),
				"base/a.yaml":                  configMap,
			},
		}, tc.prefix)
		set, problems, err := new(load.Loader).Load(t.Context(), tree)
		if err != nil || len(problems) > 0 || len(set.Objects) != 1 || set.Objects[0].Path != tc.path {
			t.Errorf("%s: objects %+v, problems %v, err %v", name, set.Objects, problems, err)
		}
	}
}

// P8: a plan sees the modes that a commit would have.
func TestPlanUploadHasExecutablesAndLinks(t *testing.T) {
	tree := uploadedTree(apiserver.PlanRequest{
		Sources:     map[string][]byte{"link": []byte("run"), "plain": nil, "run": nil},
		Executables: []string{"run"},
		Links:       []string{"link"},
	}, "")
	whole, _ := tree.Whole()
	got, err := whole.List(t.Context(), load.Entry{})
	want := []load.Entry{
		{Path: "link", Mode: load.ModeSymlink},
		{Path: "plain", Mode: load.ModeFile},
		{Path: "run", Mode: load.ModeFile, Executable: true},
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("entries %+v, err %v", got, err)
	}
}
