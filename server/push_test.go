package server

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/githost"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/kubeconfig"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// newOwnSite returns a site whose cluster hosts its own repository. The site's local repository acts as a user's clone.
func newOwnSite(t *testing.T, files map[string]string) *site {
	t.Helper()
	s := newSite(t, files)
	s.change = func(c *Config) { c.Git.Repo = gitsync.Own }
	return s
}

// person uses the cluster's repository with the real git.
type person struct {
	dir     string // the clone
	address string
	env     []string
}

// person returns a user who works in dir, with a token of the given role.
func (s *site) person(t *testing.T, running *server, dir, role string) *person {
	t.Helper()
	s.kubeconfig(t)
	eventually(t, "the server cannot be administered", func() bool {
		_, err := s.admin().Tokens(t.Context())
		return err == nil
	})
	at := url.URL{
		Scheme: "https",
		User:   url.UserPassword("ada", s.token(t, join.Wanted{Role: role, For: "Ada"})),
		Host:   running.reachable,
		Path:   githost.Path,
	}
	return &person{dir: dir, address: at.String(), env: append(os.Environ(),
		"GIT_SSL_CAINFO="+filepath.Join(s.data, kubeconfig.AuthorityFile),
		"GIT_TERMINAL_PROMPT=0", "GIT_CONFIG_GLOBAL=/dev/null",
		"GIT_AUTHOR_NAME=Ada", "GIT_AUTHOR_EMAIL=ada@example.com",
		"GIT_COMMITTER_NAME=Ada", "GIT_COMMITTER_EMAIL=ada@example.com")}
}

// git runs git in the clone, and returns everything that it prints.
func (p *person) git(args ...string) (string, error) {
	for i, arg := range args {
		if arg == "CLUSTER" {
			args[i] = p.address
		}
	}
	cmd := exec.Command("git", args...)
	cmd.Dir, cmd.Env = p.dir, p.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// must runs git, which must succeed and print each of says.
func (p *person) must(t *testing.T, args []string, says ...string) string {
	t.Helper()
	out, err := p.git(args...)
	if err != nil {
		t.Fatalf("git %v: %v\n%s", args, err, out)
	}
	for _, text := range says {
		if !strings.Contains(out, text) {
			t.Errorf("git %v does not say %q:\n%s", args, text, out)
		}
	}
	return out
}

// refused runs git, which must fail and print each of says.
func (p *person) refused(t *testing.T, args []string, says ...string) {
	t.Helper()
	out, err := p.git(args...)
	if err == nil {
		t.Errorf("git %v succeeds:\n%s", args, out)
	}
	for _, text := range says {
		if !strings.Contains(out, text) {
			t.Errorf("git %v does not say %q:\n%s", args, text, out)
		}
	}
}

// write commits a file.
func (p *person) write(t *testing.T, name, content string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(p.dir, name), []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
	p.must(t, []string{"add", "-A"})
	p.must(t, []string{"commit", "-q", "-m", "change " + name})
}

// remote returns the references of the cluster's repository.
func (p *person) remote(t *testing.T) string {
	t.Helper()
	return p.must(t, []string{"ls-remote", "CLUSTER"})
}

func words(command string) []string { return strings.Fields(command) }

func TestACommitIsRefusedBeforeTheBranchMoves(t *testing.T) {
	s := newOwnSite(t, map[string]string{"web.yaml": strings.Replace(web, "replicas", "replika", 1)})
	running, _ := s.start(t)
	ada := s.person(t, running, s.repo, object.RolePush)
	ada.must(t, []string{"clone", "-q", "CLUSTER", t.TempDir()}, "empty repository")
	const problem = `web.yaml:5:3: spec.replika: `
	ada.refused(t, words("push CLUSTER main"), "remote: "+problem, "it has", "see above")
	if refs := ada.remote(t); refs != "" {
		t.Errorf("the refused push left %s", refs)
	}
	if parts := state.Len[*object.GitPack](running.store.View()); parts > 0 {
		t.Errorf("the refused push left %d parts of packs", parts)
	}
	ada.write(t, "web.yaml", web)
	ada.must(t, words("push -o wait CLUSTER main"), "Objects that it declares: 1.", "All of it runs.")
	until(t, running, "3 Pods run", converged(3))

	ada.write(t, "web.yaml", strings.Replace(web, "containers", "container", 1))
	ada.refused(t, words("push CLUSTER main"), "remote: web.yaml:")
	if !strings.HasPrefix(ada.remote(t), ada.must(t, words("rev-parse HEAD~"))[:40]) {
		t.Error("the branch has moved to the refused commit")
	}
	if n := state.Len[*object.Revision](running.store.View()); n != 1 {
		t.Errorf("there are %d revisions, want none of a refused commit", n)
	}
}

func TestPushesOfEveryForm(t *testing.T) {
	s := newOwnSite(t, map[string]string{"web.yaml": web})
	running, _ := s.start(t)
	ada := s.person(t, running, s.repo, object.RolePush)
	ada.must(t, words("tag v0"))
	ada.refused(t, words("push CLUSTER v0"), "the cluster begins with branch main")
	ada.must(t, words("push -q CLUSTER main"))
	until(t, running, "3 Pods run", converged(3))

	// Other branches and tags are not validated.
	ada.must(t, words("checkout -q -b draft"))
	ada.write(t, "broken.yaml", "kind: Nonsense\n")
	ada.must(t, words("tag -a v1 -m first"))
	ada.write(t, "noise.txt", statetest.Filler(2<<20)) // more than git sends in one piece
	ada.must(t, words("push CLUSTER draft v1"), "[new branch]", "[new tag]")
	ada.refused(t, words("push CLUSTER draft:main"), "broken.yaml:1")
	ada.refused(t, words("push --atomic CLUSTER draft:main draft:second"), "--atomic wants all or none")
	ada.refused(t, words("push CLUSTER draft:main draft:second"), "draft -> second", "broken.yaml:1")
	ada.refused(t, words("push CLUSTER draft:refs/heads/draft/below"), "Git cannot have both")
	if refs := ada.remote(t); strings.Count(refs, "\n") != 6 { // HEAD, three branches, the tag and its target
		t.Errorf("references:\n%s", refs)
	}
	ada.must(t, words("push CLUSTER :second :v1"), "[deleted]")
	ada.refused(t, words("push CLUSTER :main"), "cannot be deleted")
	ada.refused(t, words("push -o skip CLUSTER draft:third"), "there is no option", "-o wait")

	// Another person's clone is behind, then pulls, and pushes from a shallow clone.
	ada.must(t, words("checkout -q main"))
	bob := s.person(t, running, filepath.Join(t.TempDir(), "shallow"), object.RolePush)
	ada.write(t, "more.yaml", strings.ReplaceAll(web, "web", "more"))
	ada.must(t, words("push CLUSTER main"), "3 Pods start.")
	must(t, os.Mkdir(bob.dir, 0o755))
	bob.must(t, words("clone -q --depth 1 CLUSTER ."))
	if log := bob.must(t, words("log --oneline")); strings.Count(log, "\n") != 1 {
		t.Errorf("the shallow clone has\n%s", log)
	}
	bob.write(t, "web.yaml", strings.Replace(web, "1.0", "2.0", 1))
	bob.must(t, words("push -q origin main"))
	ada.write(t, "note.txt", "no manifest")
	ada.refused(t, words("push CLUSTER main"), "fetch first")
	ada.must(t, words("pull -q --rebase CLUSTER main"))
	ada.must(t, words("push CLUSTER main"))
	bob.must(t, words("pull -q --unshallow"))
	if log := bob.must(t, words("log --oneline")); strings.Count(log, "\n") != 4 {
		t.Errorf("the whole clone has\n%s", log)
	}
	ada.must(t, words("commit -q --amend -m anew"))
	ada.refused(t, words("push CLUSTER main"), "non-fast-forward")
	ada.must(t, words("push --force CLUSTER main"), "forced update")

	// Of several concurrent pushes to one branch, one wins. Pushes to other branches do not conflict.
	results := make(chan error)
	for i := range 6 {
		go func() {
			_, err := ada.git("push", "CLUSTER", fmt.Sprintf("main:side-%d", i), "main:shared")
			results <- err
		}()
	}
	for range 6 {
		<-results // git fails if another push won the shared branch
	}
	if refs := ada.remote(t); strings.Count(refs, "side-") != 6 || strings.Count(refs, "shared") != 1 {
		t.Errorf("references:\n%s", refs)
	}
}

func TestADeletionIsPushedOnceItIsConfirmed(t *testing.T) {
	shop := "apiVersion: v1\nkind: Namespace\nmetadata: {name: shop}\n---\n" +
		strings.Replace(web, "{name: web}", "{name: web, namespace: shop}", 1)
	s := newOwnSite(t, map[string]string{"shop.yaml": shop, "web.yaml": web})
	running, _ := s.start(t)
	ada := s.person(t, running, s.repo, object.RolePush)
	ada.must(t, words("push -o wait CLUSTER main"))
	ada.must(t, words("rm -q shop.yaml"))
	ada.must(t, words("commit -q -m smaller"))
	ada.refused(t, words("push CLUSTER main"),
		"with namespace shop", "- Deployment shop/web was at shop.yaml:5", "- Namespace shop was at",
		"remote: Delete-Objects: 2")
	ada.must(t, []string{"commit", "-q", "--amend", "-m", "smaller\n\nDelete-Objects: 2"})
	ada.must(t, words("push CLUSTER main"), "3 Pods stop")
	until(t, running, "3 Pods are left", converged(3))
}

func TestAPushSaysThatItsMessageDeletesData(t *testing.T) {
	s := newOwnSite(t, map[string]string{"web.yaml": web})
	running, _ := s.start(t)
	ada := s.person(t, running, s.repo, object.RolePush)
	ada.must(t, words("push -o wait CLUSTER main"))
	disk := &corev1.PersistentVolume{}
	disk.Name = "disk"
	disk.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: object.LocalVolumes}
	disk.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "default", Name: "old"}
	statetest.Put(t, running.store, disk)
	ada.must(t, []string{"commit", "-q", "--allow-empty", "-m", "tidy up\n\nDelete-Volume: default/old"})
	ada.must(t, words("push CLUSTER main"), "1 volume loses its data.")
}

// A cluster that followed another repository goes on with the same history.
func TestAClusterTakesOverItsRepository(t *testing.T) {
	s := newSite(t, map[string]string{"web.yaml": web})
	running, stop := s.start(t)
	until(t, running, "3 Pods run", converged(3))
	before, calls := uids(running.store.View()), len(s.touched())
	must(t, stop())
	s.change = func(c *Config) { c.Git.Repo = gitsync.Own }
	running, _ = s.start(t)
	ada := s.person(t, running, s.repo, object.RolePush)
	ada.must(t, words("push -o wait CLUSTER main"), "Changes nothing.", "All of it runs.")
	if after := uids(running.store.View()); !slices.Equal(before, after) || len(s.touched()) != calls {
		t.Errorf("pods = %v, want %v; calls: %v", after, before, s.touched()[calls:])
	}
}

// The running workloads and the users' clones may be newer than the snapshot.
func TestARestoredRepositoryWaitsForTheNewestPush(t *testing.T) {
	s := newOwnSite(t, map[string]string{"web.yaml": web})
	running, stop := s.start(t)
	ada := s.person(t, running, s.repo, object.RolePush)
	ada.must(t, words("push -q CLUSTER main"))
	until(t, running, "3 Pods run", converged(3))
	file := s.save(t)
	ada.write(t, "more.yaml", strings.ReplaceAll(web, "web", "more"))
	ada.must(t, words("push -q CLUSTER main"))
	until(t, running, "6 Pods run", converged(6))
	before, calls := uids(running.store.View()), len(s.touched())
	must(t, stop())
	s.restore(t, file)
	running, _ = s.start(t)
	until(t, running, "it says that it waits", func(r state.Reader) bool {
		cluster := tables.Cluster(r)
		return cluster != nil && strings.Contains(cluster.Status.Error, "push the newest main")
	})
	ada = s.person(t, running, s.repo, object.RolePush)
	ada.must(t, words("push CLUSTER main"), "[new branch]")
	until(t, running, "the newest commit is in force", inForce(s.head(t), 6))
	if after := uids(running.store.View()); !slices.Equal(before, after) || len(s.touched()) != calls {
		t.Errorf("pods = %v, want %v; calls: %v", after, before, s.touched()[calls:])
	}
	if refs := ada.remote(t); strings.Contains(refs, "restored") {
		t.Errorf("the old commit is still there:\n%s", refs)
	}
}

func TestTokensSayWhatGitMayDo(t *testing.T) {
	s := newOwnSite(t, map[string]string{"web.yaml": web})
	running, _ := s.start(t)
	ada := s.person(t, running, s.repo, object.RolePush)
	ada.must(t, words("push -q CLUSTER main"))
	reader := s.person(t, running, s.repo, object.RolePull)
	reader.must(t, words("fetch CLUSTER"))
	reader.refused(t, words("push CLUSTER main:new"), "may only read")
	machine := s.person(t, running, s.repo, object.RoleAgent)
	machine.refused(t, words("fetch CLUSTER"), "is for the role agent")
	list, err := s.admin().Tokens(t.Context())
	must(t, err)
	i := slices.IndexFunc(list, func(l join.Listed) bool { return l.Role == object.RolePush })
	if list[i].For != "Ada" {
		t.Errorf("the token is listed as %+v", list[i])
	}
	_, err = s.admin().RevokeToken(t.Context(), list[i].ID)
	must(t, err)
	ada.refused(t, words("fetch CLUSTER"), "has been revoked")
	ada.address = "https://" + running.reachable + githost.Path
	ada.refused(t, words("fetch CLUSTER"), "could not read Username")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Every server accepts pushes and has all pushed commits, even after the server that received them is gone.
func TestAPushSurvivesTheServerThatTookIt(t *testing.T) {
	first := newOwnSite(t, map[string]string{"web.yaml": web})
	c := emptyTrio(patient)
	c.began = func() {
		c.sites[0].person(t, c.servers[0], first.repo, object.RolePush).must(t, words("push -q CLUSTER main"))
	}
	for _, name := range []string{"s1", "s2", "s3"} {
		c.grow(t, first, name)
	}
	leader, others := c.followers(t)
	ada := c.sites[others[0]].person(t, c.servers[others[0]], first.repo, object.RolePush)
	ada.write(t, "more.yaml", strings.ReplaceAll(web, "web", "more"))
	ada.must(t, words("push CLUSTER main"))
	head := ada.must(t, words("rev-parse HEAD"))[:40]
	c.stop(t, leader)
	people := map[int]*person{}
	for _, i := range others {
		who := c.sites[i].person(t, c.servers[i], t.TempDir(), object.RolePull)
		who.must(t, words("clone -q CLUSTER ."))
		if got := who.must(t, words("rev-parse HEAD"))[:40]; got != head {
			t.Errorf("server %s has %s, want %s", c.sites[i].name, got, head)
		}
		people[i] = who
	}
	c.stop(t, others[0])
	if refs := people[others[1]].remote(t); !strings.Contains(refs, head) {
		t.Errorf("the last server, without a majority, has only\n%s", refs)
	}
}
