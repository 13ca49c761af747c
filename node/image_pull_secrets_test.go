package node

import (
	"context"
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

const privateImage = "ghcr.io/team/app:1"

// privatePod returns a Pod whose image needs the Secret ghcr, which the Pod names.
func privatePod() *corev1.Pod {
	return aPod("web", func(p *corev1.Pod) {
		p.Spec.Containers[0].Image = privateImage
		p.Spec.ImagePullSecrets = []corev1.LocalObjectReference{{Name: "ghcr"}}
	})
}

// setPullSecret makes the server respond to a Pod's requests for pull Secrets with that Secret; pod is "" for
// pre-pulls.
func (s *server) setPullSecret(pod, secret string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pullSecrets = map[string]string{pod: secret}
}

func TestPullSecretsOfPodAreUsed(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.SetPrivate(privateImage, "ghcr")
		c.server.bind(privatePod())
		c.settle()
		c.wantStatus("uid-web", "Pending app#0:ErrImagePull")
		c.server.setPullSecret("web", "ghcr")
		c.advance(12 * time.Second)
		c.wantStatus("uid-web", "Running app#0:Ready")
	})
}

func TestPrePullUsesPullSecrets(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.SetPrivate(privateImage, "ghcr")
		c.server.setPullSecret("", "ghcr")
		c.requestPrePull(privateImage)
		c.settle()
		if !c.reportsImage(privateImage) {
			t.Errorf("condition = %+v, want the image here", c.pullCondition())
		}
	})
}

// An image that is present needs no credentials, and so no server.
func TestCredentialsAreFetchedOnlyForPulls(t *testing.T) {
	inCluster(t, func(c *cluster) {
		pod := privatePod()
		pod.Spec.Containers[0].Image = image1
		c.server.bind(pod)
		c.settle()
		c.wantStatus("uid-web", "Running app#0:Ready")
		c.server.mu.Lock()
		defer c.server.mu.Unlock()
		if n := c.server.requests[nodeproto.PathPull]; n != 0 {
			t.Errorf("they were fetched %d times, want never", n)
		}
	})
}

// If someone builds an untagged image on the node itself, the registry's error does not explain why it fails to run.
func TestImagePullFailureMentionsLocalImage(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.SetRegistry(image1, errors.New("denied"))
		always := func(p *corev1.Pod) { p.Spec.Containers[0].ImagePullPolicy = corev1.PullAlways }
		c.server.bind(aPod("here", always))
		c.server.bind(aPod("missing", always, func(p *corev1.Pod) { p.Spec.Containers[0].Image = "other:1" }))
		c.settle()
		for uid, want := range map[types.UID]string{
			"uid-here":    "denied" + wording.Reader{}.Text(wording.ImageIsLocal),
			"uid-missing": "manifest unknown",
		} {
			if got := c.server.status(uid).ContainerStatuses[0].State.Waiting.Message; got != want {
				t.Errorf("%s: %q, want %q", uid, got, want)
			}
		}
	})
}

// P5: a container restarts without a server, even if its image is pulled at each start with credentials from the
// server.
func TestRestartWithoutServerNeedsNoCredentials(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.SetPrivate(privateImage, "ghcr")
		c.server.setPullSecret("web", "ghcr")
		pod := privatePod()
		pod.Spec.Containers[0].ImagePullPolicy = corev1.PullAlways
		c.server.bind(pod)
		c.settle()
		c.wantStatus("uid-web", "Running app#0:Ready")
		c.server.failRequests(unreachable)
		c.engine.Kill(c.containerID("uid-web", "app"), 1)
		c.advance(5 * time.Second)
		if n := c.starts("app"); n != 2 {
			t.Errorf("%d starts, want the container restarted", n)
		}
		c.server.failRequests(nil)
		c.server.setPullSecret("web", "another")
		c.engine.Kill(c.containerID("uid-web", "app"), 1)
		c.advance(30 * time.Second)
		if n := c.starts("app"); n != 2 {
			t.Errorf("%d starts, want no restart while the server's Secrets are refused", n)
		}
	})
}

// A server that is too old to support pull Secrets responds with 404.
func TestPullSecretsAreOptionalOnOldServers(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.failRequests(func(path string) error {
			if path == nodeproto.PathPull {
				return apierrors.NewNotFound(nodeproto.NodesResource, path)
			}
			return nil
		})
		c.engine.SetRegistry("new:1", nil)
		c.requestPrePull("new:1")
		c.settle()
		if got := c.pullCondition(); got.Status != corev1.ConditionTrue || !c.reportsImage("new:1") {
			t.Errorf("%s = %+v, want the image here", object.PullCondition, got)
		}
		shared := &workerDeps{client: nodeproto.NewWithTransport(c.server, "http://server"), node: "n1"}
		secrets, err := shared.secretsFor(nodeproto.PullRequest{Node: "n1", Image: "new:1"})(context.Background())
		if err != nil || len(secrets) > 0 {
			t.Errorf("%d Secrets, %v, want none and no error", len(secrets), err)
		}
	})
}
