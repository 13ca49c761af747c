package review_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/forgetest"
	"github.com/mainstay-cluster/mainstay/forge/review"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/server/leader"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const settings = `apiVersion: mainstay.dev/v1alpha1
kind: Cluster
metadata: {name: home}
spec: {pullRequests: [refs/pull/*/head, feature/*]}
`

// web returns a Deployment of three Pods.
func web(image string) string {
	return fmt.Sprintf(`apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - name: web
        image: %s
`, image)
}

// fixture is a repository and the cluster that follows its branch main.
type fixture struct {
	t     testing.TB
	dir   string
	store *state.Store
	forge *forgetest.Fake
	key   *agekey.Key // for activate; may be nil
	// The configuration for the leader's reviews.
	cluster   simulate.Cluster
	openForge forge.Opener
}

// newFixture returns a cluster with one node that has activated the files.
func newFixture(t testing.TB, files map[string]string) *fixture {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	node.Status.Allocatable = corev1.ResourceList{corev1.ResourcePods: resource.MustParse("110")}
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Status.Level = object.Level
	kube.Default(cluster)
	s := &fixture{
		t:       t,
		dir:     t.TempDir(),
		store:   statetest.New(t, node, cluster),
		forge:   &forgetest.Fake{},
		cluster: leader.SimulationConfig(),
	}
	s.openForge = func(string) (forge.Forge, error) { return s.forge, nil }
	s.git("init", "-q", "-b", "main")
	s.write("mainstay.yaml", settings)
	for name, text := range files {
		s.write(name, text)
	}
	s.commit()
	s.activate()
	return s
}

func (s *fixture) git(args ...string) string {
	s.t.Helper()
	cmd := exec.Command("git", args...)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_SYSTEM=/dev/null",
		"GIT_TEMPLATE_DIR=", "GIT_CONFIG_PARAMETERS='maintenance.auto=false' 'core.fsync=none'",
		"GIT_AUTHOR_NAME=Ada", "GIT_AUTHOR_EMAIL=a@example.com",
		"GIT_COMMITTER_NAME=Ada", "GIT_COMMITTER_EMAIL=a@example.com")
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("git %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

func (s *fixture) write(name, text string) {
	s.t.Helper()
	file := filepath.Join(s.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644)); err != nil {
		s.t.Fatal(err)
	}
}

func (s *fixture) commit() string {
	s.t.Helper()
	s.git("add", "-A")
	s.git("commit", "-q", "--allow-empty", "-m", "change")
	return s.git("rev-parse", "HEAD")
}

// activate activates the branch's head.
func (s *fixture) activate() {
	s.t.Helper()
	repo, err := git.PlainOpen(s.dir)
	if err != nil {
		s.t.Fatal(err)
	}
	head := s.git("rev-parse", "main")
	tree, err := load.Git(repo.Storer, plumbing.NewHash(head), "")
	if err != nil {
		s.t.Fatal(err)
	}
	loader := load.Loader{Server: &load.Server{Key: s.key}}
	set, problems, err := loader.LoadDecrypted(s.t.Context(), tree)
	if err != nil || len(problems) > 0 {
		s.t.Fatal(problems, err)
	}
	statetest.Update(s.t, s.store, func(tx *state.Txn) {
		p, problems := plan.Compute(gitsync.Desired(set), gitsync.PlanRules, tx)
		if len(problems) > 0 {
			s.t.Fatal(problems)
		}
		plan.Apply(tx, p, plan.Commit{Hash: head}, time.Now())
		cluster := tables.Cluster(tx).DeepCopy()
		cluster.Status.Branch, cluster.Status.Revision = "main", gitsync.RevisionName(head)
		tx.SetStatus(cluster)
	})
}

// pushPull opens or updates a pull request that changes one file of main, and returns its commit.
func (s *fixture) pushPull(ref, file, text string) string {
	s.t.Helper()
	s.git("switch", "-q", "--detach", "main")
	s.write(file, text)
	commit := s.commit()
	s.git("update-ref", ref, commit)
	s.git("switch", "-q", "main")
	if pull := (forge.Pull{Target: "main"}); strings.HasPrefix(ref, "refs/pull/") {
		_, _ = fmt.Sscanf(ref, "refs/pull/%d/head", &pull.Number)
		s.forge.Open(pull)
	}
	return commit
}

// startLeader reviews pull requests as the leader does, until the returned function is called.
func (s *fixture) startLeader() (end func()) { return s.startLeaderWith(gitsync.Config{Repo: s.dir}) }

func (s *fixture) startLeaderWith(repository gitsync.Config) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = review.Run(ctx, review.Config{
			Git:     repository,
			Cluster: s.cluster,
			Forge:   s.openForge,
			Log:     slog.New(slog.DiscardHandler),
		}, s.store)
	}()
	return func() {
		cancel()
		<-done
	}
}

// startAndPoll starts reviewing and returns after the first poll.
func (s *fixture) startAndPoll() (end func()) {
	end = s.startLeader()
	s.awaitPolls()
	return end
}

// awaitFirstPoll returns once the pull requests that were already open have been recorded.
func (s *fixture) awaitFirstPoll() {
	s.t.Helper()
	key := state.Key{Namespace: metav1.NamespaceSystem, Name: "mainstay-pull-requests"}
	if err := s.store.Await(s.t.Context(), func(r state.Reader) bool {
		_, ok := state.Get[*corev1.ConfigMap](r, key)
		return ok
	}); err != nil {
		s.t.Fatal(err)
	}
}

// awaitPolls waits for a few polls.
func (s *fixture) awaitPolls() {
	time.Sleep(3 * gitsync.DefaultPoll)
	synctest.Wait()
}

// statusOf returns the current status of a commit.
func (s *fixture) statusOf(commit string) (last forge.Status) {
	for _, status := range s.forge.Recorded().Statuses {
		if status.Commit == commit {
			last = status.Status
		}
	}
	return last
}

func TestPullRequestGetsCommentAndStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, map[string]string{"web.yaml": web("web:1")})
		defer s.startAndPoll()()
		commit := s.pushPull("refs/pull/7/head", "web.yaml", web("web:2"))
		s.write("other.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: other}\n")
		s.commit() // the branch moves on; the pull request must not revert that
		s.activate()
		s.awaitPolls()
		recorded := s.forge.Recorded()
		if got := recorded.Comments[7]; !strings.HasPrefix(got, "### ✅ 3 Pods restart\n") ||
			!strings.Contains(got, "`\"web:1\"` → `\"web:2\"`") || strings.Contains(got, "other") {
			t.Errorf("the comment:\n%s", got)
		}
		want := forge.Status{
			State:   forge.Success,
			Title:   "3 Pods restart",
			Context: "mainstay/home/plan",
			Link:    "https://example.com/pull/7",
			Pull:    forge.Pull{Number: 7, Target: "main"},
		}
		if got := s.statusOf(commit); got != want {
			t.Errorf("the check is %+v, want %+v", got, want)
		}
		if recorded.Edits[7] != 1 {
			t.Errorf("the comment was written %d times for one head", recorded.Edits[7])
		}
		s.pushPull("refs/pull/7/head", "web.yaml", "kind: Deploymint\n")
		s.awaitPolls()
		if got := s.forge.Recorded().Comments[7]; !strings.HasPrefix(got, "### ❌ Would be rejected") {
			t.Errorf("the comment on the next head:\n%s", got)
		}
	})
}

func TestCommentNamesDeletedVolumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, map[string]string{"web.yaml": web("web:1")})
		disk := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "disk"}}
		disk.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes}
		disk.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "default", Name: "old"}
		statetest.Put(t, s.store, disk)
		defer s.startAndPoll()()
		s.git("switch", "-q", "--detach", "main")
		s.git("commit", "-q", "--allow-empty", "-m", "tidy up\n\nDelete-Volume: default/old")
		s.git("update-ref", "refs/pull/7/head", "HEAD")
		s.forge.Open(forge.Pull{Number: 7, Target: "main"})
		s.git("switch", "-q", "main")
		s.awaitPolls()
		if got := s.forge.Recorded().Comments[7]; !strings.Contains(got, "(`0`): deleted immediately") {
			t.Errorf("the comment:\n%s", got)
		}
	})
}

func TestNewLeaderReviewsEachHeadOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, map[string]string{"web.yaml": web("web:1")})
		s.pushPull("refs/pull/1/head", "web.yaml", web("web:old"))
		s.forge.Close(1)
		end := s.startAndPoll()
		s.pushPull("refs/pull/2/head", "web.yaml", web("web:2"))
		s.pushPull("refs/pull/3/head", "web.yaml", web("web:3"))
		s.awaitPolls()
		end()
		s.pushPull("refs/pull/3/head", "web.yaml", web("web:3.1"))
		s.pushPull("refs/pull/4/head", "web.yaml", web("web:4"))
		defer s.startLeader()()
		s.awaitPolls()
		if got, want := fmt.Sprint(s.forge.Recorded().Edits), "map[2:1 3:2 4:1]"; got != want {
			t.Errorf("comments were written %s times, want %s", got, want)
		}
	})
}

func TestReviewIsRetriedUntilPosted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, map[string]string{"web.yaml": web("web:1")})
		defer s.startAndPoll()()
		s.forge.Fail(errors.New("down for maintenance"))
		s.pushPull("refs/pull/2/head", "web.yaml", web("web:2"))
		time.Sleep(3 * time.Hour)
		if n := s.forge.Attempts(); n < 2 || n > 24 {
			t.Errorf("there were %d calls in three hours", n)
		}
		s.forge.Fail(nil)
		time.Sleep(time.Hour)
		s.awaitPolls()
		if s.forge.Recorded().Edits[2] != 1 {
			t.Error("the comment was lost in the outage")
		}
	})
}

func TestBranchGetsOnlyCommitStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, map[string]string{"web.yaml": web("web:1")})
		defer s.startAndPoll()()
		commit := s.pushPull("refs/heads/feature/a", "web.yaml", web("web:2"))
		s.pushPull("refs/heads/other", "web.yaml", web("web:3"))
		s.awaitPolls()
		if recorded := s.forge.Recorded(); len(recorded.Comments) > 0 || len(recorded.Statuses) != 1 ||
			s.statusOf(commit).State != forge.Success {
			t.Errorf("the forge received %+v", recorded)
		}
	})
}

// Azure DevOps and Bitbucket Cloud have no refs for pull requests, only their branches.
func TestBranchGetsCommentOncePullRequestOpens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, map[string]string{"web.yaml": web("web:1")})
		end := s.startAndPoll()
		s.pushPull("refs/heads/feature/a", "web.yaml", web("web:2"))
		s.awaitPolls()
		s.forge.Open(forge.Pull{Number: 12, Branch: "feature/a", Target: "main"})
		s.forge.Open(forge.Pull{Number: 13, Branch: "feature/b", Target: "main"})
		s.awaitPolls()
		end()
		defer s.startLeader()() // another leader
		s.awaitPolls()
		recorded := s.forge.Recorded()
		if recorded.Edits[12] != 1 || len(recorded.Comments) != 1 || len(recorded.Statuses) != 2 {
			t.Errorf("the forge received %+v", recorded)
		}
		s.forge.Close(12)
		s.awaitPolls()
		if recorded := s.forge.Recorded(); len(recorded.Statuses) != 2 {
			t.Errorf("after it was closed, the forge received %+v", recorded)
		}
	})
}

func TestReviewWorkIsBounded(t *testing.T) {
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\nstringData: {password: %s}\n"
	remote := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the review fetched %s", r.URL)
	}))
	defer remote.Close()
	for name, tc := range map[string]struct{ file, text, want string }{
		"many Pods":  {"web.yaml", strings.Replace(web("web:1"), "replicas: 3", "replicas: 50000", 1), "new Pods"},
		"much text":  {"b.txt", strings.Repeat("0123456789abcdef", 1<<19), "MiB of files"},
		"a fetch":    {"kustomization.yaml", "resources: ['" + remote.URL + "/x.yaml']\n", "mainstay lock"},
		"a secret":   {"s.yaml", fmt.Sprintf(secret, "hunter3"), "changes (hidden)"},
		"a conflict": {"b.yaml", "b: 1\n", "added on both sides"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				files := map[string]string{"web.yaml": web("web:1"), "s.yaml": fmt.Sprintf(secret, "hunter2")}
				s := newFixture(t, files)
				defer s.startAndPoll()()
				s.pushPull("refs/pull/2/head", tc.file, tc.text)
				s.write("b.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: b}\n")
				s.commit()
				s.awaitPolls()
				got := s.forge.Recorded().Comments[2]
				if !strings.Contains(got, tc.want) || strings.Contains(got, "hunter") {
					t.Errorf("the comment:\n%s", got)
				}
			})
		})
	}
}
