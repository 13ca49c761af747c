//go:build integration

package server

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/state"
)

func TestSurvivorAlertsWhenQuorumIsLost(t *testing.T) {
	t.Parallel()
	sink := newAlertSink(t)
	c := newThreeServersWith(t, sink.alertFiles("0s"), shortElectionTimeout)
	node := &corev1.Node{}
	node.Name = "n1" // a new cluster waits for a node before it applies a commit
	retry(t, func() error {
		_, err := c.servers[c.leader(t)].store.Update(t.Context(), func(tx *state.Txn) error {
			if state.Len[*corev1.Node](tx) == 0 {
				tx.Create(node.DeepCopy())
			}
			return nil
		})
		return err
	})
	until(t, c.servers[2], "the address is known", func(r state.Reader) bool {
		_, ok := state.Get[*corev1.Secret](r, state.Key{Namespace: "default", Name: "ops"})
		return ok
	})
	c.stop(t, 0)
	c.stop(t, 1)
	told := func(texts ...string) func() bool {
		return func() bool {
			return slices.ContainsFunc(sink.at("/json"), func(body string) bool {
				return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(body, text) })
			})
		}
	}
	eventually(t, "s3 reports the lost quorum", told("server s3 cannot reach s1 and s2", `"firing"`))
	c.start(t, 0)
	eventually(t, "s3 resolves its alert", told("server s3 cannot reach s1 and s2", `"resolved"`))
}
