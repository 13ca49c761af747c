package server

import (
	"testing"
	"time"
)

// A machine boots for minutes. Meanwhile the server that created its token may have stopped.
func TestNodeTokenWorksThroughFollowerOfNextLeader(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	old := c.leader(t)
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
