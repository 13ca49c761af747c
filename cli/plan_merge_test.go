package cli

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
)

func TestPlanOfABranchIsThatOfItsMerge(t *testing.T) {
	clitest.NewClone(t)
	commit := func(name, value string) {
		writeFile(t, name+".yaml", configMap(name, value))
		clitest.Shell(t, "git add . && git commit -qm "+name)
	}
	clitest.Shell(t, "git rm -qr .")
	commit("a", "old")
	clitest.Shell(t, "git branch -M main && git switch -qc feature")
	commit("a", "new")
	clitest.Shell(t, "git switch -qc conflict main")
	commit("later", "other")
	clitest.Shell(t, "git switch -q main")
	commit("later", "x")
	c := clusterAtHead(t)
	clitest.Shell(t, "git switch -q feature")
	for line, want := range map[string]struct{ files, text string }{
		"plan --commit feature":  {"a.yaml later.yaml", "merged into main at"},
		"plan feature":           {"a.yaml later.yaml", "merged into main at"},
		"plan --commit main~1":   {"a.yaml", `"a"` + "\n"},
		"plan --commit conflict": {"a.yaml later.yaml", "there is a conflict in later.yaml"},
		"plan":                   {"a.yaml", "lack commits of main, whose changes appear as undone"},
	} {
		got := c.run(t, strings.Fields(line)...)
		files := c.planRequest(t).Files
		names := strings.Join(slices.Sorted(maps.Keys(files)), " ")
		hasNewValue := strings.Contains(string(files["a.yaml"]), "new")
		wantsNewValue := line == "plan" || strings.HasSuffix(line, "feature")
		if names != want.files || hasNewValue != wantsNewValue || !strings.Contains(got.out+got.err, want.text) {
			t.Errorf("%s has planned %q, and printed %+v", line, files, got)
		}
	}
}
