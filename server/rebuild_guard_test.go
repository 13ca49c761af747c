//go:build integration

package server

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// blocksMassDeletion reports whether a rebuilt server is refusing to stop workloads for the active commit.
func blocksMassDeletion(r state.Reader) bool {
	cluster := tables.Cluster(r)
	if cluster == nil {
		return false
	}
	c := apimeta.FindStatusCondition(cluster.Status.Conditions, object.Recovering)
	return c != nil && strings.Contains(c.Message, "would stop 12 of 13 workloads")
}

// The branch's head is on hold when the data directory is lost. The rebuilt server does not know about the hold, but it
// sees the running workloads (P3).
func TestRebuildAtHeldCommitStopsNothing(t *testing.T) {
	t.Parallel()
	const others = 12
	for name, then := range map[string]func(s *fixture) (left int){
		"until it is reverted": func(s *fixture) int {
			s.git(t, "revert", "--no-edit", "HEAD")
			return 2 * (others + 1)
		},
		"until it is confirmed": func(s *fixture) int {
			s.git(t, "commit", "--allow-empty", "-qm", "they are meant to go\n\nDelete-Objects: 12")
			return 2
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			one := strings.Replace(web, "replicas: 3", "replicas: 2", 1)
			files, none := map[string]string{"web.yaml": one}, map[string]string{}
			for i := range others {
				file := fmt.Sprintf("app%d.yaml", i)
				files[file] = strings.ReplaceAll(one, "web", fmt.Sprint("app", i))
				none[file] = ""
			}
			s := newFixture(t, files)
			running, stop := s.startUp(t)
			until(t, running, "two Pods of each run", servertest.Converged(2*(others+1)))
			s.commit(t, none)
			until(t, running, "the commit is held", func(r state.Reader) bool {
				return revisionOf(r, s.head(t)).Status.Phase == object.RevisionHeld
			})
			if err := stop(); err != nil {
				t.Fatal(err)
			}
			if err := os.RemoveAll(s.data); err != nil {
				t.Fatal(err)
			}
			calls := len(s.containerCalls())
			running, stop = s.startUp(t)
			until(t, running, "the rebuilt server asks", blocksMassDeletion)
			if err := stop(); err != nil { // it still wants confirmation after a restart
				t.Fatal(err)
			}
			running, _ = s.startUp(t)
			until(t, running, "the restarted server asks", blocksMassDeletion)
			n := state.Len[*corev1.Pod](running.store.View())
			if n != 2*(others+1) || len(s.containerCalls()) != calls {
				t.Errorf("%d Pods are left; calls: %v", n, s.containerCalls()[calls:])
			}
			left := then(s)
			until(t, running, "the next commit runs", servertest.Converged(left))
			for _, call := range s.containerCalls()[calls:] {
				if call.Method == "StartContainer" {
					t.Errorf("the rebuild started %v", call)
				}
			}
		})
	}
}

// git runs git in the fixture's repository.
func (s *fixture) git(t *testing.T, args ...string) {
	t.Helper()
	args = append([]string{"-C", s.repo, "-c", "user.name=a", "-c", "user.email=a@b"}, args...)
	if out, err := exec.Command("git", args...).CombinedOutput(); err != nil {
		t.Fatalf("git %v: %v\n%s", args, err, out)
	}
}
