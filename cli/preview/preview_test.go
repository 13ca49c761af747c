package preview

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
)

const (
	commit1 = clitest.Commit1
	commit2 = clitest.Commit2
)

func TestPlanUploadsInputsThatServerMayNotShow(t *testing.T) {
	ref := remote.Ref{Type: remote.File, URL: "https://example.com/a.yaml"}
	download := remote.NewDownload("", "", []byte("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"))
	files := map[string][]byte{"kustomization.yaml": []byte("resources: ['" + ref.URL + "']\n")}
	client := load.Loader{Fetcher: remote.Memory{ref: download}}
	set, problems, err := client.Load(t.Context(), load.Files(files, ""))
	if err != nil || len(problems) > 0 {
		t.Fatal(problems, err)
	}
	stored := remote.Pins{set.Inputs[0].RemoteInput}
	if err := addInputs(t.Context(), files, nil, set.Inputs, stored); err != nil || len(files) != 1 {
		t.Fatalf("a public input that the server has is uploaded: %d files, %v", len(files), err)
	}
	stored[0].Secrets = []string{"default/login"}
	if err := addInputs(t.Context(), files, nil, set.Inputs, stored); err != nil {
		t.Fatal(err)
	}
	if set, problems, err = new(load.Loader).Load(t.Context(), load.Files(files, "")); len(set.Objects) != 1 {
		t.Errorf("the upload does not load without fetching: %v, %v", problems, err)
	}
}

func TestP8PlanUsesVersionsOfHeldHead(t *testing.T) {
	old, head := clitest.Revision(commit1, 1, object.RevisionHeld), clitest.Revision(commit2, 2, object.RevisionHeld)
	old.Spec.Inputs, head.Spec.Inputs = []object.RemoteInput{{Key: "old"}}, []object.RemoteInput{{Key: "head"}}
	target := planTarget{cluster: *clitest.ClusterAt(commit2, ""), revisions: []*object.Revision{old, head}}
	if pins := target.unlockedInputs(); len(pins) != 1 || pins[0].Key != "head" {
		t.Errorf("pins = %+v", pins)
	}
}

func TestPlanPrintsMachines(t *testing.T) {
	for want, pods := range map[string]effect.PodReport{
		"": {},
		"Pool workers gets 2 machines, and then has 3 of at most 10\n": {
			Machines: []effect.AddedMachines{{Pool: "workers", Added: 2, Total: 3, Max: 10}},
		},
		"  ! the node pools cannot add machines: start every server with --node-provider\n": {NoNodeProvider: true},
	} {
		var got strings.Builder
		if printMachines(&got, &pods); got.String() != want {
			t.Errorf("got %q, want %q", got.String(), want)
		}
	}
}

func TestPlanShowsDeleteVolumeTrailer(t *testing.T) {
	volumes := []plan.VolumeChange{
		{Namespace: "shop", Claim: "data", Size: "2Gi", Node: "n1", KeptUntil: "2030-01-02T12:00:00Z",
			Provisioned: true},
		{Namespace: "shop", Claim: "old", Size: "1Gi", Node: "n1", KeptUntil: "2030-01-02T12:00:00Z",
			Provisioned: true},
		{Namespace: "shop", Claim: "files", Size: "5Gi"},
	}
	markDeleted(volumes, plan.DeletedVolumes("Remove the shop\n\nDelete-Volume: shop/old\nDelete-Volume: shop/files\n"))
	var out strings.Builder
	printTopics(&out, &effect.Report{Volumes: volumes})
	const want = `
Volumes that lose their claim
  ~ shop/data (2Gi on n1): data kept until 2030-01-02
  ! shop/old (1Gi on n1): deleted immediately
  ~ shop/files (5Gi): data kept

Reverting the commit restores this data. To delete it immediately, add to the commit message:

Delete-Volume: shop/data
`
	if out.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", &out, want)
	}
}

// Other files must not count towards the limit of an upload, and may hold secrets.
func TestPlanUploadsOnlyWhatTheClusterReads(t *testing.T) {
	clitest.NewClone(t)
	clitest.Shell(t, "echo b/ >a/.mainstayignore; echo 'resources: [z.yaml]' >c/kustomization.yaml; put c/unused.yaml")
	tree, err := worktree.Read(".", "")
	if err != nil {
		t.Fatal(err)
	}
	files, err := collectInputs(t.Context(), tree)
	want := []string{"a/.mainstayignore", "a/x.yaml", "c/kustomization.yaml"}
	if got := slices.Sorted(maps.Keys(files)); err != nil || !slices.Equal(got, want) {
		t.Errorf("files %v, want %v; err %v", got, want, err)
	}
}
