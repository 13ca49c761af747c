package gitsync_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/checks/checkstest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const settingsWithChecks = `apiVersion: mainstay.dev/v1alpha1
kind: Cluster
metadata: {name: home}
spec:
  checks: [test]
`

func (c *cluster) awaitQueue(commits ...string) {
	c.t.Helper()
	c.await(fmt.Sprint("the queue ", commits), func(r state.Reader) bool {
		isSame := func(q object.QueuedCommit, commit string) bool { return q.Commit == commit }
		return slices.EqualFunc(status(r).Queue, commits, isSame)
	})
}

func TestP9ChecksNeedAToken(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	r.write("mainstay.yaml", settingsWithChecks)
	first := r.put("a", "1")
	c := follow(t, storeHoldingDeletions(t), gitsync.Config{Repo: r.dir})
	c.awaitActive(first) // as in a rebuild
	problem := c.awaitRejected(r.put("a", "2")).Status.Problems[0]
	if problem.Line != 5 || !strings.Contains(problem.Message, "--forge-token") {
		t.Errorf("the problem is %+v", problem)
	}
}

func TestNewLeaderAppliesAGreenCommitBehindTheHead(t *testing.T) {
	for _, isSigned := range []bool{false, true} {
		t.Run(fmt.Sprint("isSigned=", isSigned), func(t *testing.T) {
			t.Parallel()
			r, bare := newRepo(t), newRepo(t, "--bare")
			push := func(value string, parents ...string) string {
				commit := r.putAside(adaKey, value, parents...)
				r.git("push", "--force", bare.dir, commit+":refs/heads/main")
				return commit
			}
			r.write("mainstay.yaml", settingsWithChecks)
			first := push("1")
			var ci checkstest.CI
			config := trustingAda(t, r)
			config.Repo, config.CacheDir = serveHTTP(t, bare).url(bare, ""), t.TempDir()
			config.OpenChecks = ci.Open
			if !isSigned {
				config.Signers = ""
			}
			c := follow(t, storeHoldingDeletions(t), config)
			c.awaitActive(first)
			green := push("2", first)
			c.awaitQueue(green)
			red := push("3", green)
			ci.Set(red, object.CheckFailed)
			c.awaitRejected(red)
			c.stop()

			config.CacheDir = t.TempDir()
			ci.Set(green, object.CheckPassed)
			c = follow(t, c.store, config)
			c.await("the green commit", func(r state.Reader) bool {
				return value(r, "a") == "2" && status(r).Head == red
			})
			c.awaitQueue(red)
			r.git("push", "--force", bare.dir, green+":refs/heads/main")
			c.awaitQueue()
		})
	}
}

// blockGreenCommit queues two commits while the Git host fails to send the history. The first one passes its check.
func blockGreenCommit(t *testing.T) (_ *cluster, passHead, endOutage func()) {
	t.Parallel()
	r, bare := newRepo(t), newRepo(t, "--bare")
	push := func(value string, parents ...string) string {
		commit := r.putAside(adaKey, value, parents...)
		r.git("push", bare.dir, commit+":refs/heads/main")
		return commit
	}
	r.write("mainstay.yaml", settingsWithChecks)
	first := push("1")
	var ci checkstest.CI
	var isHistoryDown atomic.Bool
	host := serveHTTP(t, bare)
	host.before = func(w http.ResponseWriter, r *http.Request) bool {
		fails := isHistoryDown.Load() && isFetch(r) && !bodyContains(r, "deepen")
		if fails {
			http.Error(w, "upstream is down", http.StatusBadGateway)
		}
		return fails
	}
	config := trustingAda(t, r)
	config.Repo, config.CacheDir = host.url(bare, ""), t.TempDir()
	config.Signers, config.OpenChecks = "", ci.Open
	c := follow(t, storeHoldingDeletions(t), config)
	c.awaitActive(first)
	earlier := push("2", first)
	c.awaitQueue(earlier)

	isHistoryDown.Store(true)
	head := push("3", earlier)
	c.awaitQueue(earlier, head)
	ci.Set(earlier, object.CheckPassed)
	c.await("the error", func(r state.Reader) bool { return strings.Contains(status(r).Error, "read the history") })
	return c, func() { ci.Set(head, object.CheckPassed) }, func() { isHistoryDown.Store(false) }
}

func TestQueueOutlastsAHistoryThatCannotBeRead(t *testing.T) {
	c, _, endOutage := blockGreenCommit(t)
	endOutage()
	c.await("the green commit", func(r state.Reader) bool { return value(r, "a") == "2" })
}

func TestP16GreenCommitThatCannotBeAppliedStopsNoLaterOne(t *testing.T) {
	c, passHead, _ := blockGreenCommit(t)
	passHead()
	c.await("the head", func(r state.Reader) bool { return value(r, "a") == "3" })
}
