//go:build integration

package feed

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

// This test needs root, because a router listens on port 80 while a challenge is pending.
func TestACMEChallengeIsServedUntilRemoved(t *testing.T) {
	f, _ := startFeed(t, newFakeProcesses(t))
	port := int32(testport.Reserve(t).Port())
	n := newNetwork(port, startTextBackend(t, "backend"))
	if err := f.Apply(t.Context(), n, nodeproto.NetworkChange{Full: true}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the host is served", respondsWith(port, "backend"))

	const challenge = "/.well-known/acme-challenge/token"
	n.Challenges["token"] = "token.key"
	for _, want := range []string{"token.key", "backend"} {
		if err := f.Apply(t.Context(), n, nodeproto.NetworkChange{Challenges: true}); err != nil {
			t.Error(err)
		}
		if got := getPath(port, challenge); got != want {
			t.Errorf("the CA gets %q, want %q", got, want)
		}
		delete(n.Challenges, "token")
	}
}
