package cli

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func builtShop(dockerfile string) map[string]string {
	return map[string]string{
		"shop/compose.yaml": "services:\n  web:\n    build: .\n",
		"shop/Dockerfile":   dockerfile,
		"shop/src/main.sh":  "first version",
	}
}

// webBuildIn returns the ImageBuild of the service shop/web.
func webBuildIn(t *testing.T, tree load.Tree, err error) *object.ImageBuild {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	set, problems, err := new(load.Loader).Load(t.Context(), tree)
	if err != nil || len(problems) > 0 {
		t.Fatal(problems, err)
	}
	return set.Build(state.Key{Namespace: "shop", Name: "web"})
}

func TestP8WorktreeNamesTheImageOfItsCommit(t *testing.T) {
	clitest.NewClone(t)
	clitest.Shell(t, `git rm -qr a c; put shop/old shop/bin/run shop/logs/a.log shop/gone shop/edited
		echo 'services: {web: {build: .}}' >shop/compose.yaml; printf 'FROM a\nCOPY . .' >shop/Dockerfile
		echo '*.log' >.gitignore; echo '* text=auto' >.gitattributes; printf 'a\r\n' >shop/crlf
		touch -t 202001010000 shop/old shop/crlf; git add -A; git commit -qm second
		put shop/new; echo more >>shop/edited; rm shop/gone; mkdir shop/empty; chmod +x shop/bin/run
		ln -s old shop/link; printf 'b\r\n' >shop/new-crlf`)
	tree, err := worktree.Read(".", "")
	planned := webBuildIn(t, tree, err)

	clitest.Shell(t, "git add -A; git commit -qm third")
	repo, err := git.PlainOpen(".")
	if err != nil {
		t.Fatal(err)
	}
	tree, err = load.Git(repo.Storer, currentCommit(), "")
	if got, want := planned.Spec.Resolved, webBuildIn(t, tree, err).Spec.Resolved; got != want {
		t.Errorf("the worktree has %+v, but its commit has %+v", got, want)
	}
}

func TestPlanNamesChangedFilesOfBuildWithoutUploadingThem(t *testing.T) {
	repo := repository(t, builtShop("FROM a\nCOPY src /src\n"))
	head := currentCommit()
	tree, err := load.Git(repo.Storer, head, "")
	cluster := clitest.ClusterAt(head.String(), head.String()[:12])
	cluster.Status.Level = object.Level
	c := startCluster(t, cluster, clitest.Revision(head.String(), 1, object.RevisionConverged))
	statetest.Update(t, c.store, func(tx *state.Txn) { tx.Create(webBuildIn(t, tree, err).DeepCopy()) })
	c.plan.Objects = []plan.ObjectChange{{Action: plan.Update, Kind: "ImageBuild", Namespace: "shop", Name: "web"}}
	c.plan.Images = []plan.ImageChange{{Namespace: "shop", ImageBuild: "web", Titles: []string{"service shop/web"}}}
	c.plan.Images[0].FilesChange = true
	writeFile(t, "shop/src/main.sh", "second version")
	writeFile(t, "shop/README.md", "is not copied")

	wantParts(t, c.run(t, "plan", ".").out, "service shop/web: will be built because of shop/src/main.sh\n")
	request := c.planRequest(t)
	text, _ := json.Marshal(request) // it was decoded from JSON
	if request.Contexts["shop/web"].Files != 1 || strings.Contains(string(text), "main.sh") {
		t.Errorf("the request is %s", text)
	}
}

func TestUpdateRecordsTheDigestsOfBaseImages(t *testing.T) {
	r := startRegistry(t)
	tools, base := r.push("tools:1"), r.push("base:latest")
	dockerfile := func(tools, base string) string {
		return "ARG OTHER=x\r\nFROM --platform=$BUILDPLATFORM " + tools + " AS tools\r\nFROM tools\r\n" +
			"FROM $OTHER\r\nfrom\t" + base + "\r\nCOPY . .\r\n"
	}
	inDirectory(t, builtShop(dockerfile(r.host+"/tools:1", r.host+"/base")))
	got := expectRun(t, 0, "update", "shop/Dockerfile:2: "+r.host+"/tools 1 → 1@sha256:",
		"Skipped $OTHER in shop/Dockerfile:4", "git add shop/Dockerfile &&")
	if strings.Contains(got.out+got.err, object.BuiltImageHost) {
		t.Errorf("the built image is looked up: %+v", got)
	}
	expectFile(t, "shop/Dockerfile", dockerfile(tools, base))
	expectRun(t, 0, "update --check", "up to date")

	base = r.push("base:latest")
	expectRun(t, 0, "update tools", "up to date")
	expectRun(t, 0, "update shop/web")
	expectFile(t, "shop/Dockerfile", dockerfile(tools, base))
}

func TestEditsOfBuiltService(t *testing.T) {
	inDirectory(t, builtShop("FROM a\nCOPY . .\n"))
	expectRun(t, 2, "set image web web=nginx", "it is built (shop/compose.yaml:3): commit new source code")
	expectRun(t, 0, "restart web", "has a copy of shop/compose.yaml, so it will be built again")

	writeFile(t, "shop/.dockerignore", "compose.yaml")
	if got := expectRun(t, 0, "restart web"); strings.Contains(got.err, "built again") {
		t.Errorf("the file is ignored, but: %s", got.err)
	}
}

func TestLintRefusesAContextAboveTheLimit(t *testing.T) {
	inDirectory(t, builtShop("FROM a\nCOPY src /src\n"))
	if err := os.Truncate("shop/src/main.sh", limits.ContextBytes+1); err != nil { // it takes no space
		t.Fatal(err)
	}
	expectRun(t, 1, "lint", "shop/compose.yaml:3:",
		"with shop/src/main.sh, the files of the build have more than 1024 MiB")
	clitest.Shell(t, "git init -q")
	expectRun(t, 1, "lint", "more than 1024 MiB: exclude some in .dockerignore")
}
