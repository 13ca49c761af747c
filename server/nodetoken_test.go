package server

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// A machine boots for minutes. Meanwhile the server that created its token may have stopped.
func TestNodeTokenWorksThroughFollowerOfNextLeader(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	old := c.leader(t)
	_, err := c.servers[old].store.Update(t.Context(), func(tx *state.Txn) error {
		tx.Create(&object.Machine{ObjectMeta: metav1.ObjectMeta{Name: "big-1"}})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	token, err := c.servers[old].gate.CreateNodeToken(t.Context(), "big-1", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	c.stop(t, old)
	next := c.leader(t, old)
	follower := c.servers[0+1+2-old-next]
	newTestNode(t, "big-1").startAgent(t, follower, token)
	until(t, follower, "the machine has joined", nodesReady("big-1"))
}
