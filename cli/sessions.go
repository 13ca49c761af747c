package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/mainstay-cluster/mainstay/apiserver/cause"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Kubernetes' libraries log to standard error in a format of their own. That output is discarded, because commands
// report their own errors. The logger is global, and may be set only before any goroutine uses it.
func init() { klog.SetSlogLogger(slog.New(slog.DiscardHandler)) }

// sessionURL returns the address of a Pod's subresource on the server that responded last.
func (c *client) sessionURL(pod *corev1.Pod, subresource string) *url.URL {
	return c.server().JoinPath(apiPath(object.KindFor[*corev1.Pod](), pod.Namespace, pod.Name), subresource)
}

// findSessionPod is like findPod. If the user may neither read a Pod nor open a session in it, it returns the denial of
// the session, which has the binding to commit.
func findSessionPod(ctx context.Context, c *client, target, subresource string) (*corev1.Pod, error) {
	pod, err := findPod(ctx, c, target)
	if !isForbidden(err) || strings.Contains(target, "/") {
		return pod, err
	}
	if allowed, reviewErr := c.mayOpenSession(ctx, target, subresource); allowed || reviewErr != nil {
		return nil, err
	}
	return nil, cmp.Or(c.denialWithBinding(ctx, target, subresource), err)
}

// denialWithBinding returns the server's denial of a session with the binding to commit, which does not fit into the
// response to a WebSocket request. It returns nil if the server suggests none.
func (c *client) denialWithBinding(ctx context.Context, pod, subresource string) error {
	_, err := c.getRaw(ctx, request{path: apiPath(object.KindFor[*corev1.Pod](), c.namespace, pod) + "/" + subresource})
	apiErr, _ := errors.AsType[apiError](err)
	denial := &apierrors.StatusError{ErrStatus: apiErr.status}
	if !apierrors.HasStatusCause(denial, cause.SuggestedBinding) {
		return nil
	}
	return denial
}

// mayOpenSession reports whether the user has the permission for a subresource of a Pod in the client's namespace.
func (c *client) mayOpenSession(ctx context.Context, pod, subresource string) (bool, error) {
	if c.localAdmin != nil {
		return true, nil
	}
	return c.isAllowed(ctx, accessSpec{ResourceAttributes: &authorizationv1.ResourceAttributes{
		Verb:        "get",
		Resource:    "pods",
		Subresource: subresource,
		Namespace:   c.namespace,
		Name:        pod,
	}})
}

// sessionError wraps a session's error with the action and the Pod. It returns nil if err is nil.
func (c *client) sessionError(ctx context.Context, pod *corev1.Pod, subresource string, err error) error {
	if err == nil {
		return nil
	}
	var upgradeErr *httpstream.UpgradeFailureError
	if errors.As(err, &upgradeErr) {
		err = upgradeErr.Cause
	}
	if apierrors.IsForbidden(err) {
		const hint = "%w\nthe edit role grants this permission: ask for a RoleBinding to that role in namespace %s"
		err = cmp.Or(c.denialWithBinding(ctx, pod.Name, subresource), fmt.Errorf(hint, err, pod.Namespace))
	}
	action := map[string]string{"exec": "exec in", "portforward": "forward to"}[subresource]
	return fmt.Errorf("%s pod %s: %w", action, pod.Name, err)
}

// disconnectReason finds out why the stream of a Pod's subresource was interrupted. The stream itself cannot carry a
// reason.
func (c *client) disconnectReason(ctx context.Context, pod *corev1.Pod, subresource string) error {
	allowed, err := c.mayOpenSession(ctx, pod.Name, subresource)
	var apiErr apiError
	switch {
	case errors.As(err, &apiErr) && apiErr.code == http.StatusUnauthorized && apiErr.status.Message != "":
		return explain(err, "%s", oneLine(apiErr.status.Message))
	case err != nil:
		return err
	case !allowed:
		return fmt.Errorf("you no longer have permission for pods/%s in namespace %s", subresource, pod.Namespace)
	}
	current, err := getObject[*corev1.Pod](withOptionalReads(ctx), c, pod.Namespace, pod.Name)
	if isNotFound(err) || err == nil && (current.UID != pod.UID || current.DeletionTimestamp != nil) {
		return errors.New("the Pod has been deleted")
	}
	return fmt.Errorf("the connection was lost; the server or the agent of node %s may have stopped", pod.Spec.NodeName)
}
