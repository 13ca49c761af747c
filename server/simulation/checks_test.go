package simulation

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/gitsync/checks/checkstest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// onCheckedCluster runs a test once a commit with spec.checks has converged.
func onCheckedCluster(t *testing.T, test func(*testing.T, *teamCluster)) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		c.enableBackups()
		c.edit("mainstay.yaml", "rollbackOnFailure", "checks: [test], rollbackOnFailure")
		c.wantActive(c.pushChecked("wait for CI", object.CheckPassed))
		c.awaitPhase(object.RevisionConverged)
		test(t, c)
	})
}

// pushChecked commits a new file, and returns the commit. Its check gets a state, unless that is "".
func (c *teamCluster) pushChecked(message string, check object.CheckState) string {
	c.files["notes.txt"] = fmt.Append(nil, time.Now())
	c.commit(message)
	commit := c.git.head.String()
	if check != "" {
		c.ci.Set(commit, check)
	}
	time.Sleep(20 * time.Second)
	return commit
}

func (c *teamCluster) wantActive(commit string) {
	c.t.Helper()
	time.Sleep(30 * time.Second)
	if got := builds.ActiveCommit(c.view(), ""); got != commit {
		c.t.Fatalf("%.7s is active, want %.7s:\n%s", got, commit, c.cli("status"))
	}
}

func (c *teamCluster) commitStatus(commit string) (text string) {
	for _, s := range c.forge.Recorded().Statuses {
		if s.Commit == commit {
			text = fmt.Sprint(s.Status)
		}
	}
	return text
}

func TestCommitIsAppliedOnlyWhenItsCheckIsGreen(t *testing.T) {
	onCheckedCluster(t, func(t *testing.T, c *teamCluster) {
		before := builds.ActiveCommit(c.view(), "")
		commit := c.pushChecked("change", "")
		expect := func(texts ...string) {
			t.Helper()
			c.wantActive(before)
			for _, command := range []string{"status", "wait --timeout 5s --commit " + commit} {
				out := c.cli(command)
				servertest.ExpectTexts(t, command, strings.Join(strings.Fields(out), " "), texts...)
			}
			servertest.ExpectTexts(t, "the commit status", c.commitStatus(commit), texts...)
		}
		expect("the check test has not started")
		expectNoTexts(t, "health", c.healthText(), "check")
		time.Sleep(10 * time.Minute)
		servertest.ExpectTexts(t, "health", c.healthText(), "has not started", "Skip-Checks")
		c.ci.Set(commit, object.CheckUnknown)
		expect("502 Bad Gateway")
		servertest.ExpectTexts(t, "health", c.healthText(), "Skip-Checks")
		c.ci.Set(commit, object.CheckPending)
		expect("the check test has not finished", checkstest.Link)
		c.ci.Set(commit, object.CheckFailed)
		expect("the check test has failed", checkstest.Link)

		c.ci.Set(commit, object.CheckPending)
		c.wantActive(before)
		time.AfterFunc(20*time.Minute, func() { c.ci.Set(commit, object.CheckPassed) })
		servertest.ExpectTexts(t, "wait", c.cli("wait --commit "+commit), "✓")
		c.wantActive(commit)
		servertest.ExpectTexts(t, "the commit status", c.commitStatus(commit), "success")
	})
}

func TestSteadyPushesDeployTheNewestGreenCommitAndLoseNoTrailer(t *testing.T) {
	onCheckedCluster(t, func(t *testing.T, c *teamCluster) {
		slow := c.pushChecked("slow", object.CheckPending)
		withTrailer := c.pushChecked("accept\n\nAccept-Data-Loss: all", object.CheckPending)
		green := c.pushChecked("green", object.CheckPending)
		var last string
		for range 20 {
			last = c.pushChecked("more", object.CheckPending)
		}
		c.ci.Set(withTrailer, object.CheckPassed)
		c.ci.Set(green, object.CheckPassed)
		time.Sleep(2 * time.Minute)
		c.ci.Set(slow, object.CheckPassed)
		c.wantActive(green)
		servertest.ExpectTexts(t, "history", c.cli("history"), withTrailer[:7])
		servertest.ExpectTexts(t, "the commit status", c.commitStatus(slow), "superseded")
		c.ci.Set(last, object.CheckPassed)
		c.wantActive(last)
	})
}

func TestP16RescuesDoNotWaitForChecks(t *testing.T) {
	onCheckedCluster(t, func(t *testing.T, c *teamCluster) {
		const restore = "restore\n\nRestore-Volume: shop/data@latest"
		before, good := builds.ActiveCommit(c.view(), ""), maps.Clone(c.files)
		c.pushChecked("break", object.CheckFailed)
		c.pushChecked(restore, object.CheckPending)
		c.pushChecked("hurry\n\nSkip-Checks: CI is down (cluster other)", object.CheckUnknown)
		c.wantActive(before)
		c.wantActive(c.pushChecked("hurry\n\nSkip-Checks: CI is down", object.CheckUnknown))
		c.wantActive(c.pushChecked(restore, object.CheckUnknown))
		c.files = good
		c.commit("revert")
		c.wantActive(c.git.head.String())
		c.taint("n2", corev1.TaintNodeOutOfService)
		c.wantActive(c.pushChecked("abandon", object.CheckUnknown))
		head := c.pushChecked("change", object.CheckUnknown)
		c.rebuild()
		time.Sleep(3 * time.Minute)
		c.wantActive(head)
	})
}
