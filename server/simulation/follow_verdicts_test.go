package simulation

import (
	"fmt"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// setSite changes the keys of the service site, and returns the commit.
func (a *followedApp) setSite(keys string) string {
	return a.pushProject("build: .", "build: ., "+keys)
}

// declared returns the variables that the stored Deployment of the service site has.
func (a *followedApp) declared() (variables string) {
	site, _ := state.Get[*appsv1.Deployment](a.c.view(), state.Key{Namespace: a.name, Name: "site"})
	for _, v := range site.Spec.Template.Spec.Containers[0].Env {
		if from := v.ValueFrom; from != nil {
			key := state.Key{Namespace: a.name, Name: from.SecretKeyRef.Name}
			secret, _ := state.Get[*corev1.Secret](a.c.view(), key)
			v.Value = string(secret.Data[from.SecretKeyRef.Key])
		}
		variables += v.Name + "=" + v.Value + " "
	}
	return variables
}

func (a *followedApp) wantDeclared(variables string) {
	a.t.Helper()
	if got := strings.TrimSpace(a.declared()); got != variables {
		a.t.Fatalf("%s has the variables %q, want %q:\n%s", a.name, got, variables, a.c.cli("history"))
	}
}

// awaitRollback waits until the application's newest commit is rolled back, and returns its message.
func (a *followedApp) awaitRollback() string {
	a.t.Helper()
	var head *object.Revision
	a.c.await(a.name+" is not rolled back", func() bool {
		head, _ = tables.RevisionOf(a.c.view(), a.name, a.head.String())
		return head != nil && head.Status.RolledBack
	})
	a.c.await("the rollback does not converge", func() bool {
		return tables.ActiveRevision(a.c.view(), a.name).Status.Phase == object.RevisionConverged
	})
	return head.Status.Message
}

// setVariables commits the envFile of the project blog.
func (c *teamCluster) setVariables(text string) {
	if c.files["variables.env"] == nil {
		c.edit("mainstay.yaml", "follow:", "compose: [{files: [blog/compose.yaml], envFile: variables.env}], follow:")
	}
	c.files["variables.env"] = []byte(text + "\n")
	c.commit("set variables")
}

func TestP16TenRepositoriesDeploySideBySide(t *testing.T) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		apps := []*followedApp{blog, wiki}
		for i := range 8 {
			apps = append(apps, c.addApp(fmt.Sprint("app", i)))
			c.edit("mainstay.yaml", "follow: [", fmt.Sprintf("follow: [app%d, ", i))
		}
		c.commit("follow more")
		c.awaitPhase(object.RevisionConverged)
		timeToDeploy := func(apps ...*followedApp) time.Duration {
			start := time.Now()
			for _, a := range apps {
				a.files["main.txt"] = fmt.Append(nil, a.name, start)
				a.commit(a.files, "release")
			}
			for _, a := range apps {
				a.awaitPhase(object.RevisionConverged)
			}
			return time.Since(start)
		}
		alone := timeToDeploy(apps[9])

		stuck, crashing, invalid := apps[0], apps[1], apps[2]
		before := []string{stuck.head.String(), crashing.head.String(), invalid.head.String()}
		stuck.pushProject("app:1", "app:missing")
		crashing.setSite("environment: {CRASH: 1s}")
		invalid.pushProject("build:", "biuld:")
		together := timeToDeploy(apps[3:]...)
		t.Logf("one commit takes %s alone, and seven take %s beside three broken ones", alone, together)
		if together > alone*3/2 {
			t.Error("the repositories delay each other")
		}

		stuck.awaitRollback()
		crashing.awaitRollback()
		running := &tables.LatestRevision(c.view()).Spec
		for i, a := range apps {
			want := a.head.String()
			if i < len(before) {
				want = before[i]
			}
			if running.CommitOf(a.name) != want {
				t.Errorf("%s runs %.7s, want %.7s", a.name, running.CommitOf(a.name), want)
			}
		}
	})
}

func TestP15ObservedCommitIsRolledBackAfterOthersHaveMoved(t *testing.T) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		c.edit("mainstay.yaml", "observationPeriod: 30s", "observationPeriod: 5m")
		c.commit("observe for longer")
		good := blog.setSite("environment: {A: good}")
		blog.awaitPhase(object.RevisionConverged)
		blog.setSite("environment: {CRASH: 50s}")
		blog.awaitPhase(object.RevisionConverged)
		other := wiki.setSite("environment: {A: other}")
		c.release(noFault)
		c.awaitPhase(object.RevisionConverged)

		blog.awaitRollback()
		blog.wantRunning(good)
		blog.wantDeclared("A=good")
		wiki.wantRunning(other)
		wiki.wantDeclared("A=other")
		c.wantActive(c.git.head.String())
	})
}

func TestP15RollbackOfTheClustersCommitLeavesOtherRepositories(t *testing.T) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		good := c.git.head.String()
		before := blog.setSite("environment: {A: before}")
		c.files["shop/Dockerfile"] = []byte(servertest.Dockerfile("sleep 60; exit 1"))
		c.commit("break the build")
		after := wiki.setSite("environment: {A: after}")
		wiki.awaitPhase(object.RevisionConverged)
		c.expectOutput("status", "Not converged")

		c.awaitRollback()
		c.wantActive(good)
		blog.wantRunning(before)
		blog.wantDeclared("A=before")
		wiki.wantRunning(after)
		wiki.wantDeclared("A=after")
	})
}

// onProjectWithVariable runs a test once blog uses the variable A of the cluster's repository, which is 1.
func onProjectWithVariable(t *testing.T, test func(t *testing.T, c *teamCluster, blog, wiki *followedApp)) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		c.setVariables("A=1")
		blog.setSite(`environment: {A: "${A:?}", CRASH: "${CRASH:-}"}`)
		blog.awaitPhase(object.RevisionConverged)
		time.Sleep(time.Minute)
		test(t, c, blog, wiki)
	})
}

func TestP15ClustersCommitFailsWithTheProjectThatItBreaks(t *testing.T) {
	onProjectWithVariable(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		c.setVariables("A=2\nCRASH=1s")
		other := wiki.setSite("environment: {A: other}")
		servertest.ExpectTexts(t, "the verdict", c.awaitRollback(), "blog/site")
		blog.wantRunning(blog.head.String())
		blog.wantDeclared("A=1 CRASH=")
		wiki.wantRunning(other)
	})
}

func TestP15BrokenRolloutFailsNoCommitOfTheCluster(t *testing.T) {
	onProjectWithVariable(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		good := blog.head.String()
		blog.setSite(`environment: {A: "${A:?}", CRASH: 1s}`)
		c.setVariables("A=2")
		c.awaitPhase(object.RevisionConverged)
		undoes := "also undoes what commit " + c.git.head.String()[:7]
		servertest.ExpectTexts(t, "the verdict", blog.awaitRollback(), undoes)
		blog.wantRunning(good)
		blog.wantDeclared("A=1 CRASH=")

		wiki.wantRunning(wiki.release("echo compiled"))
		blog.wantDeclared("A=1 CRASH=") // P4
		c.commit("apply it again")
		c.awaitPhase(object.RevisionConverged)
		blog.wantDeclared("A=2 CRASH=")
	})
}

func TestP18ProjectReturnsToWhatHasWorkedIfBothCommitsAreUnproven(t *testing.T) {
	onProjectWithVariable(t, func(t *testing.T, c *teamCluster, blog, _ *followedApp) {
		good := blog.head.String()
		c.setVariables("A=2\nCRASH=1s")
		time.Sleep(2 * time.Second)
		blog.setSite(`environment: {A: "${A:?}", B: new, CRASH: "${CRASH:-}"}`)
		undoes := "also undoes what commit " + c.git.head.String()[:7]
		servertest.ExpectTexts(t, "the verdict", blog.awaitRollback(), undoes)
		blog.wantRunning(good)
		blog.wantDeclared("A=1 CRASH=")
	})
}

func TestP16ProjectThatARollbackLeavesInvalidBlocksNoOtherRepository(t *testing.T) {
	onProjectWithVariable(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		c.files["shop/Dockerfile"] = []byte(servertest.Dockerfile("sleep 60; exit 1"))
		c.setVariables("A=2\nB=new")
		needsVariable := blog.setSite(`environment: {B: "${B:?}"}`)
		blog.awaitPhase(object.RevisionConverged)
		servertest.ExpectTexts(t, "the verdict", c.awaitRollback(), "leaves its changes to blog in place")

		wiki.wantRunning(wiki.release("echo compiled"))
		c.files["variables.env"] = []byte("A=1\n")
		c.release(noFault)
		c.awaitPhase(object.RevisionConverged)
		c.expectOutput("status", "stays as it runs")
		blog.wantRunning(needsVariable)
		blog.wantDeclared("B=new")

		c.setVariables("B=newer")
		c.awaitPhase(object.RevisionConverged)
		blog.wantDeclared("B=newer")
		c.setVariables("A=1")
		c.awaitPhase(object.RevisionRejected)
	})
}

func TestP3CommitThatAddsAProjectIsNotRolledBackOnceThatHasMoved(t *testing.T) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, _, _ *followedApp) {
		news := c.addApp("news")
		c.edit("mainstay.yaml", "follow: [", "follow: [news, ")
		c.files["shop/Dockerfile"] = []byte(servertest.Dockerfile("sleep 60; exit 1"))
		c.commit("follow news")
		time.Sleep(20 * time.Second)
		own := news.setSite("environment: {A: own}")
		if c.awaitFailure(); c.head().Status.RolledBack {
			t.Error("the cluster no longer follows a project that runs")
		}
		news.wantRunning(own)
	})
}

// Version 0.6 records no effects, and its fallback is the revision of whichever repository has moved before.
func TestP17RolloutOfTheLastReleaseIsRolledBack(t *testing.T) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		good := blog.setSite("environment: {A: good}")
		blog.awaitPhase(object.RevisionConverged)
		other := wiki.setSite("environment: {A: other}")
		before := wiki.awaitPhase(object.RevisionConverged)
		blog.setSite("environment: {CRASH: 1s}")
		must(t, c.server.Load().Store.Mutate(t.Context(), func(tx *state.Txn) {
			rev := tables.ActiveRevision(tx, "blog").DeepCopy()
			rev.Status.Fallback, rev.Status.Rollback = before.Name, nil
			tx.SetStatus(rev)
		}))
		newer := wiki.setSite("environment: {A: newer}")
		blog.awaitRollback()
		blog.wantRunning(good)
		blog.wantDeclared("A=good")
		wiki.wantRunning(newer)
		c.expectOutput("history", other[:7], "restored")
	})
}
