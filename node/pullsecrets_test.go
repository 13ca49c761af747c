package node

import (
	"context"
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
)

const private = "ghcr.io/team/app:1"

// privatePod returns a Pod whose image needs the Secret ghcr, which the Pod names.
func privatePod() *corev1.Pod {
	return aPod("web", func(p *corev1.Pod) {
		p.Spec.Containers[0].Image = private
		p.Spec.ImagePullSecrets = []corev1.LocalObjectReference{{Name: "ghcr"}}
	})
}

// gives makes the server answer a Pod's requests for pull Secrets with that Secret; pod is "" for pulls ahead.
func (s *server) gives(pod, secret string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pullSecrets = map[string]string{pod: secret}
}

func TestAPrivateImageIsPulledByThePodsSecrets(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.SetPrivate(private, "ghcr")
		c.server.bind(privatePod())
		c.settle()
		c.wants("uid-web", "Pending app#0:ErrImagePull")
		c.server.gives("web", "ghcr")
		c.after(12 * time.Second)
		c.wants("uid-web", "Running app#0:Ready")
	})
}

func TestAPrivateImageIsPulledAhead(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.SetPrivate(private, "ghcr")
		c.server.gives("", "ghcr")
		c.pulls(private)
		c.settle()
		if !c.lists(private) {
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
		c.wants("uid-web", "Running app#0:Ready")
		c.server.mu.Lock()
		defer c.server.mu.Unlock()
		if n := c.server.requests[link.PathPull]; n != 0 {
			t.Errorf("they were fetched %d times, want never", n)
		}
	})
}

// If someone builds an untagged image on the node itself, the registry's error does not explain why it fails to run.
func TestAFailedPullMentionsTheImageOnTheNode(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.SetRegistry(image1, errors.New("denied"))
		always := func(p *corev1.Pod) { p.Spec.Containers[0].ImagePullPolicy = corev1.PullAlways }
		c.server.bind(aPod("here", always))
		c.server.bind(aPod("missing", always, func(p *corev1.Pod) { p.Spec.Containers[0].Image = "other:1" }))
		c.settle()
		for uid, want := range map[types.UID]string{
			"uid-here":    "denied" + presentAnyway,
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
		c.engine.SetPrivate(private, "ghcr")
		c.server.gives("web", "ghcr")
		pod := privatePod()
		pod.Spec.Containers[0].ImagePullPolicy = corev1.PullAlways
		c.server.bind(pod)
		c.settle()
		c.wants("uid-web", "Running app#0:Ready")
		c.server.answerWith(away)
		c.engine.Kill(c.id("uid-web", "app"), 1)
		c.after(5 * time.Second)
		if n := c.starts("app"); n != 2 {
			t.Errorf("%d starts, want the container restarted", n)
		}
		c.server.answerWith(nil)
		c.server.gives("web", "another")
		c.engine.Kill(c.id("uid-web", "app"), 1)
		c.after(30 * time.Second)
		if n := c.starts("app"); n != 2 {
			t.Errorf("%d starts, want no restart while the server's Secrets are refused", n)
		}
	})
}

// A server that is too old to support pull Secrets answers 404.
func TestAnOlderServerHasNoPullSecrets(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.answerWith(func(path string) error {
			if path == link.PathPull {
				return apierrors.NewNotFound(link.NodesResource, path)
			}
			return nil
		})
		c.engine.SetRegistry("new:1", nil)
		c.pulls("new:1")
		c.settle()
		if got := c.pullCondition(); got.Status != corev1.ConditionTrue || !c.lists("new:1") {
			t.Errorf("%s = %+v, want the image here", object.PullCondition, got)
		}
		shared := &tools{client: link.NewVia(c.server, "http://server"), node: "n1"}
		secrets, err := shared.secretsAhead("new:1")(context.Background())
		if err != nil || len(secrets) > 0 {
			t.Errorf("%d Secrets, %v, want none and no error", len(secrets), err)
		}
	})
}
