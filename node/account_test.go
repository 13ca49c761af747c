package node

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

// tokens answers a request for tokens. Each token is the time at which it was issued.
func (s *server) tokens(req link.TokensRequest) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now().Format(time.RFC3339Nano)
	resp := link.TokensResponse{CA: []byte("the CA")}
	for _, ref := range req.Pods {
		tokens := link.PodTokens{Refused: "no such Pod"}
		if pod := s.pods[ref.UID]; pod != nil {
			tokens = link.PodTokens{Mounted: now}
			for _, source := range object.ProjectedTokens(&pod.Spec) {
				tokens.Projected = append(tokens.Projected, link.Token{TokenSpec: link.SpecOf(source), Value: now})
			}
		}
		resp.Pods = append(resp.Pods, tokens)
	}
	return resp
}

func automounts(p *corev1.Pod) { p.Spec.AutomountServiceAccountToken = new(true) }

var projectsToken = mounts(corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{
	Sources: []corev1.VolumeProjection{{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{
		Audience:          "vault",
		ExpirationSeconds: new(int64(600)),
		Path:              "token",
	}}},
}})

func noTokens(path string) error {
	if path == link.PathTokens {
		return errors.New("the signer is away")
	}
	return nil
}

func (c *cluster) token(volume string) string { return c.engine.Files("uid-web", volume)["token"] }

func TestAContainerFindsItsTokenWhenItStarts(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", automounts))
		c.server.bind(aPod("old"))
		c.settle()
		c.wants("uid-web", "Running app#0:Ready")
		got := c.engine.Files("uid-web", runtime.AccountVolume)
		if got["token"] == "" || got["ca.crt"] != "the CA" || got["namespace"] != "default" {
			t.Errorf("files = %v", got)
		}
		if got := c.engine.Files("uid-old", runtime.AccountVolume); got != nil {
			t.Errorf("a Pod that admission gave no token has %v", got)
		}
	})
}

// P5: a token that the Pod did not ask for never keeps it from running.
func TestAPodStartsWithoutItsTokenAndGetsItLater(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.answerWith(noTokens)
		c.server.bind(aPod("web", automounts))
		c.settle()
		c.wants("uid-web", "Running app#0:Ready")
		c.server.answerWith(nil)
		c.after(15 * time.Second)
		if c.token(runtime.AccountVolume) == "" || c.starts("app") != 1 {
			t.Errorf("token %q after %d starts, want one of each", c.token(runtime.AccountVolume), c.starts("app"))
		}
	})
}

// P5: the tokens on the node outlive the agent that fetched them.
func TestRestartWithoutServerKeepsTokens(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", automounts, projectsToken))
		c.settle()
		before := []string{c.token(runtime.AccountVolume), c.token("v")}
		c.server.answerWith(away)
		c.restart()
		c.engine.Kill(c.id("uid-web", "app"), 1)
		c.after(5 * time.Second)
		after := []string{c.token(runtime.AccountVolume), c.token("v")}
		if c.starts("app") != 2 || !slices.Equal(before, after) || slices.Contains(after, "") {
			t.Errorf("%d starts with tokens %q, want 2 with %q", c.starts("app"), after, before)
		}
	})
}

func TestAProjectedTokenIsAwaitedAndRenewedBeforeItExpires(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.answerWith(noTokens)
		c.server.bind(aPod("web", projectsToken))
		c.after(time.Second)
		c.wants("uid-web", "Pending app#0:ContainerCreating")
		why := c.server.status("uid-web").ContainerStatuses[0].State.Waiting.Message
		if !strings.Contains(why, `volume "v"`) || !strings.Contains(why, "the signer is away") {
			t.Errorf("message = %q, want the volume and the reason", why)
		}
		c.server.answerWith(nil)
		c.after(5 * time.Second)
		c.wants("uid-web", "Running app#0:Ready")
		first := c.token("v")
		c.after(7 * time.Minute)
		if c.token("v") != first {
			t.Error("the token was renewed after less than 75% of its life")
		}
		c.after(time.Minute)
		if c.token("v") == first || c.starts("app") != 1 {
			t.Errorf("after 80%% of its life: the same token, or %d starts", c.starts("app"))
		}
	})
}
