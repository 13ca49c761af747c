package cli

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// contents returns everything in a tree but directories, by path.
func contents(t *testing.T, tree load.Tree, dir load.Entry) map[string]string {
	t.Helper()
	entries, err := tree.List(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for _, e := range entries {
		var text []byte
		switch e.Mode {
		case load.ModeIgnored:
			continue
		case load.ModeDir:
			maps.Copy(all, contents(t, tree, e))
			continue
		case load.ModeFile, load.ModeSymlink:
			if text, err = tree.Read(t.Context(), e, load.MaxFileBytes); err != nil {
				t.Fatal(err)
			}
		}
		all[e.Path] = fmt.Sprintf("mode %d, executable %t: %s", e.Mode, e.Executable, text)
	}
	return all
}

// P8: the worktree is read like the commit that Git would create from it.
func TestWorktreeHasTheFilesOfTheNextCommit(t *testing.T) {
	const age = "; touch -t 202001010000 a/*.yaml; git add -A" // makes the files older than the index
	for name, tc := range map[string]struct{ script, dir string }{
		"tracked but ignored":  {script: `echo '*.yaml' >.gitignore; put a/new.yaml`},
		"in ignored directory": {script: `echo a/ >.gitignore; put a/new.yaml a/b/new.yaml a/d/new.yaml`},
		"added by force":       {script: `echo '*.env' >.gitignore; put a/1.env a/2.env; git add -f a/1.env`},
		"no longer tracked":    {script: `echo x.yaml >.gitignore; git rm -q --cached a/x.yaml; rm c/z.yaml`},
		"nested rules": {script: `echo 'n*' >.gitignore; printf '!n1\n/m\n' >a/.gitignore
			put n1 a/n1 a/n2 a/m a/b/m`},
		"patterns": {script: `printf '%s\n' '*.tmp' '!a/' 'd/**' '!d/keep' '**/e/f' '\#g' 'h[!1]' 'i/' 'j\ ' >.gitignore
			put a/k.tmp d/keep d/drop d/sub/keep a/e/f '#g' h1 h2 i a/i/j 'j ' j`},
		"sets": {script: `printf '%s\n' '*[._-]secret.yaml' 'd[-_]' 'e[[:digit:]x]' 'f[]a-c]' 'g\[!]' >.gitignore
			put a/db-secret.yaml a/dbsecret.yaml d- d_ da e1 ex ea 'f]' fb fd 'g[!]'`},
		"allow list":   {script: `printf '%s\n' '*' '!*/' '!*.yaml' >.gitignore; put a/n.yaml a/n.json`},
		"any case":     {script: `git config core.ignoreCase true; echo 'N*' >.gitignore; put a/n.yaml`},
		"info/exclude": {script: `mkdir -p .git/info; echo 'n*' >.git/info/exclude; put a/n.yaml`},
		"user's rules": {script: `mkdir -p ~/.config/git; printf 'n*\nx*\n' >~/.config/git/ignore; put a/n.yaml`},
		"excludesFile": {script: `git config --global include.path more
			git config -f ~/more core.excludesFile '~/rules'; echo 'n*' >~/rules; put a/n.yaml`},
		"linked worktree": {dir: "linked", script: `mkdir -p .git/info; printf 'n*\nx*\n' >.git/info/exclude
			git worktree add -q linked; put linked/a/n.yaml`},
		"submodules": {script: `git init -q a/inner; cd a/inner; put m.yaml; git add -A; git commit -qm m; cd ../..
			mkdir a/empty; git update-index --add --cacheinfo "160000,$(git rev-parse HEAD),a/empty"`},
		"links": {script: `ln -s x.yaml a/link.yaml; ln -s ../c a/dir; mkfifo a/pipe.yaml`},
		"links as files": {script: `ln -s x.yaml a/link.yaml; git add -A; git config core.symlinks false
			rm a/link.yaml; git checkout -q a/link.yaml`},
		"executable": {script: `chmod +x a/x.yaml`},
		"without modes": {script: `git config core.fileMode false; chmod +x a/x.yaml
			git update-index --chmod=+x c/z.yaml`},
		"sparse checkout": {script: `git sparse-checkout set a/b`},
		"sparse index":    {script: `git sparse-checkout set --sparse-index a/b`},
		"split index":     {script: `echo '*.yaml' >.gitignore; git update-index --split-index`},
		"local change":    {script: `git update-index --skip-worktree a/x.yaml; echo local >a/x.yaml`},
		"line endings":    {script: `git config core.autocrlf true; printf 'a\r\n' >a/x.yaml` + age},
		"autocrlf, edited": {script: `printf 'k\r\n' >a/kept; git add -A; git config core.autocrlf true
			printf 'a\r\nb\r\n' | tee a/x.yaml a/new.yaml >a/kept; printf '\0\r\n' >a/binary`},
		"attributes": {script: `printf '%s\n' '* text=auto' '*.bin binary' 'p* !text' '*.e eol=lf' >.gitattributes
			printf '/raw -text\n/forced text\n' >a/.gitattributes; printf '\0\r\n' >a/forced
			printf 'a\r\n' | tee a/x.yaml a/1.bin a/plain a/p.e a/raw >a/b/raw`},
		"attributes with a BOM, in another case": {script: `git config core.ignoreCase true
			printf '\357\273\277*.YAML text\n' >.gitattributes; printf 'a\r\n' >a/new.yaml`},
		"attributes as a link": {script: `echo '* text' >rules; ln -s rules .gitattributes
			printf 'a\r\n' >a/new.yaml`},
		"without Git LFS": {script: `echo '*.png filter=lfs' >.gitattributes
			put a/logo.png`},
		"Git LFS": {script: `printf '%s\n' '*.png filter=lfs' 'kept.png -filter' >.gitattributes
			echo 'echo version https://git-lfs.github.com/spec/v1
				echo oid sha256:$(sha256sum | cut -c-64); echo size $(wc -c <"$1")' >~/lfs
			git config filter.lfs.clean 'sh ~/lfs %f'; put a/logo.png a/kept.png`},
		"filter": {script: `git config filter.f.clean 'tr a b'; echo '*.yaml filter=f' >.gitattributes` + age},
	} {
		t.Run(name, func(t *testing.T) {
			clitest.NewClone(t)
			clitest.Shell(t, tc.script)
			t.Chdir("./" + tc.dir)
			part, err := worktree.Read("a", "a")
			if err != nil {
				t.Fatal(err)
			}
			whole, _ := part.Whole()
			got := []map[string]string{contents(t, whole, load.Entry{}), contents(t, part, load.Entry{})}
			clitest.Shell(t, "git add -A; git commit -q --allow-empty -m next")
			want := []map[string]string{committed(t, ""), committed(t, "a")}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("-commit +worktree:\n%s", diff)
			}
		})
	}
}

// committed returns the contents of a directory at HEAD.
func committed(t *testing.T, dir string) map[string]string {
	t.Helper()
	c, err := worktree.OpenClone(".")
	if err != nil {
		t.Fatal(err)
	}
	head, err := c.Head()
	if err != nil {
		t.Fatal(err)
	}
	tree, err := load.Git(c.Storer, head.Hash(), dir)
	if err != nil {
		t.Fatal(err)
	}
	return contents(t, tree, load.Entry{})
}

func TestLintSaysThatGitIgnoresAnInputOfAKustomization(t *testing.T) {
	clitest.NewClone(t)
	clitest.Shell(t, `echo .env >.gitignore; echo A=b >c/.env
		echo 'secretGenerator: [{name: s, envs: [.env]}]' >c/kustomization.yaml`)
	if got := run(t, "lint", "c"); got.code != 1 || !strings.Contains(got.out, "envs[0]: is ignored by Git") {
		t.Errorf("code %d: %s%s", got.code, got.out, got.err)
	}
	wantNoParts(t, run(t, "lint", "c").out, "--force")
	clitest.Shell(t, "git add --force c/.env")
	if got := run(t, "lint", "c"); got.code != 0 {
		t.Errorf("once it is tracked: code %d: %s%s", got.code, got.out, got.err)
	}
}

func TestLintReadsTheCheckoutOfASubmoduleWhoseHostIsUnavailable(t *testing.T) {
	clitest.NewClone(t)
	clitest.Shell(t, `git init -q d/team; cd d/team
		echo '{apiVersion: v1, kind: ConfigMap, metadata: {name: team}}' >map.yaml; git add -A; git commit -qm map
		cd ../..; git submodule -q add https://git.example.com/team.git d/team`)
	if got := run(t, "render", "--offline", "d"); got.code != 0 || !strings.Contains(got.out, "name: team") {
		t.Errorf("code %d: %s%s", got.code, got.out, got.err)
	}
	clitest.Shell(t, "rm -r d/team; mkdir d/team")
	got := run(t, "lint", "--offline", "d")
	if got.code == 0 || !strings.Contains(got.out+got.err, "submodule team: cannot fetch") {
		t.Errorf("without the checkout: code %d: %s%s", got.code, got.out, got.err)
	}
}

func TestLintRejectsSymlinkPath(t *testing.T) {
	clitest.NewClone(t)
	clitest.Shell(t, "ln -s a deploy")
	if got := run(t, "lint", "deploy/b"); got.code != 2 || !strings.Contains(got.err, "deploy is a symbolic link") {
		t.Errorf("code %d: %s%s", got.code, got.out, got.err)
	}
}

func TestSetImageEditsTheTargetOfALink(t *testing.T) {
	for _, link := range []string{"../shared/web.yaml d/web.yaml", "../shared d/all"} {
		clitest.NewClone(t)
		clitest.Shell(t, `mkdir d shared; ln -s `+link+`
			printf '%s\n' 'apiVersion: apps/v1' 'kind: Deployment' 'metadata: {name: web}' 'spec:' \
				'  selector: {matchLabels: {a: b}}' \
				'  template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: "web:1"}]}}' \
				>shared/web.yaml`)
		got := run(t, "set", "image", "--path", "d", "deploy/web", "c=web:2")
		text, _ := os.ReadFile("shared/web.yaml")
		if got.code != 0 || !strings.Contains(string(text), "web:2") {
			t.Errorf("%s: code %d: %s%s", link, got.code, got.out, got.err)
		}
	}
}
