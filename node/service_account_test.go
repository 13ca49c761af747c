package node

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// tokens responds to a request for tokens. Each token is the time at which it was issued.
func (s *server) tokens(req nodeproto.TokensRequest) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now().Format(time.RFC3339Nano)
	resp := nodeproto.TokensResponse{CA: []byte("the CA")}
	for _, ref := range req.Pods {
		tokens := nodeproto.PodTokens{Denied: "no such Pod"}
		if pod := s.pods[ref.UID]; pod != nil {
			tokens = nodeproto.PodTokens{Mounted: now}
			for _, source := range podspec.ProjectedTokens(&pod.Spec) {
				token := nodeproto.Token{TokenSpec: nodeproto.TokenSpecOf(source), Value: now}
				tokens.Projected = append(tokens.Projected, token)
			}
		}
		resp.Pods = append(resp.Pods, tokens)
	}
	return resp
}

func automountsToken(p *corev1.Pod) { p.Spec.AutomountServiceAccountToken = new(true) }

var projectsToken = mounts(corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{
	Sources: []corev1.VolumeProjection{{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{
		Audience:          "vault",
		ExpirationSeconds: new(int64(600)),
		Path:              "token",
	}}},
}})

func noTokens(path string) error {
	if path == nodeproto.PathTokens {
		return errors.New("the signer is down")
	}
	return nil
}

func (c *cluster) token(volume string) string { return c.engine.Files("uid-web", volume)["token"] }

func TestTokenIsMountedAtStart(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", automountsToken))
		c.server.bind(aPod("old"))
		c.settle()
		c.wantStatus("uid-web", "Running app#0:Ready")
		got := c.engine.Files("uid-web", runtime.ServiceAccountVolume)
		if got["token"] == "" || got["ca.crt"] != "the CA" || got["namespace"] != "default" {
			t.Errorf("files = %v", got)
		}
		if got := c.engine.Files("uid-old", runtime.ServiceAccountVolume); got != nil {
			t.Errorf("a Pod that admission gave no token has %v", got)
		}
	})
}

// P5: a token that the Pod did not ask for never keeps it from running.
func TestTokenDoesNotBlockPodStart(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.failRequests(noTokens)
		c.server.bind(aPod("web", automountsToken))
		c.settle()
		c.wantStatus("uid-web", "Running app#0:Ready")
		c.server.failRequests(nil)
		c.advance(15 * time.Second)
		if c.token(runtime.ServiceAccountVolume) == "" || c.starts("app") != 1 {
			t.Errorf("token %q after %d starts, want one of each",
				c.token(runtime.ServiceAccountVolume), c.starts("app"))
		}
	})
}

// P5: the tokens on the node outlive the agent that fetched them.
func TestRestartWithoutServerKeepsTokens(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", automountsToken, projectsToken))
		c.settle()
		before := []string{c.token(runtime.ServiceAccountVolume), c.token("v")}
		c.server.failRequests(unreachable)
		c.restart()
		c.engine.Kill(c.containerID("uid-web", "app"), 1)
		c.advance(5 * time.Second)
		after := []string{c.token(runtime.ServiceAccountVolume), c.token("v")}
		if c.starts("app") != 2 || !slices.Equal(before, after) || slices.Contains(after, "") {
			t.Errorf("%d starts with tokens %q, want 2 with %q", c.starts("app"), after, before)
		}
	})
}

func TestProjectedTokenIsAwaitedAndRenewed(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.failRequests(noTokens)
		c.server.bind(aPod("web", projectsToken))
		c.advance(time.Second)
		c.wantStatus("uid-web", "Pending app#0:ContainerCreating")
		why := c.server.status("uid-web").ContainerStatuses[0].State.Waiting.Message
		if !strings.Contains(why, `volume "v"`) || !strings.Contains(why, "the signer is down") {
			t.Errorf("message = %q, want the volume and the reason", why)
		}
		c.server.failRequests(nil)
		c.advance(5 * time.Second)
		c.wantStatus("uid-web", "Running app#0:Ready")
		first := c.token("v")
		c.advance(7 * time.Minute)
		if c.token("v") != first {
			t.Error("the token was renewed after less than 75% of its life")
		}
		c.advance(time.Minute)
		if c.token("v") == first || c.starts("app") != 1 {
			t.Errorf("after 80%% of its life: the same token, or %d starts", c.starts("app"))
		}
	})
}
