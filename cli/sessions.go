package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/mainstay-cluster/mainstay/object"
)

// Kubernetes' libraries log to standard error in a format of their own. Commands report what matters themselves. The
// logger is global, and may be set only before any goroutine uses it.
func init() { klog.SetSlogLogger(slog.New(slog.DiscardHandler)) }

// sessionURL returns the address of a Pod's subresource on the server that has answered last.
func (c *client) sessionURL(pod *corev1.Pod, subresource string) *url.URL {
	return c.server().JoinPath(pathOf(object.KindFor[*corev1.Pod](), pod.Namespace, pod.Name), subresource)
}

// sessionError says what a session has failed to do. It returns nil if err is nil.
func sessionError(doing string, pod *corev1.Pod, err error) error {
	if err == nil {
		return nil
	}
	var refused *httpstream.UpgradeFailureError
	if errors.As(err, &refused) {
		err = refused.Cause
	}
	if apierrors.IsForbidden(err) {
		const hint = "%w\nthe role edit gives this right: ask for a RoleBinding to it in namespace %s"
		err = fmt.Errorf(hint, err, pod.Namespace)
	}
	return fmt.Errorf("%s pod %s: %w", doing, pod.Name, err)
}

// whyCutOff finds out why the stream of a Pod's subresource has broken off. The stream itself cannot carry a reason.
func (c *client) whyCutOff(ctx context.Context, pod *corev1.Pod, subresource string) error {
	allowed, err := c.may(ctx, accessSpec{ResourceAttributes: &authorizationv1.ResourceAttributes{
		Verb:        "get",
		Resource:    "pods",
		Subresource: subresource,
		Namespace:   pod.Namespace,
		Name:        pod.Name,
	}})
	var refused failure
	switch {
	case errors.As(err, &refused) && refused.code == http.StatusUnauthorized && refused.status.Message != "":
		return advice{oneLine(refused.status.Message), err}
	case err != nil:
		return err
	case !allowed:
		return fmt.Errorf("you have lost the right to pods/%s in namespace %s", subresource, pod.Namespace)
	}
	now, err := one[*corev1.Pod](probing(ctx), c, pod.Namespace, pod.Name)
	if isNotFound(err) || err == nil && (now.UID != pod.UID || now.DeletionTimestamp != nil) {
		return errors.New("the Pod has been deleted")
	}
	return fmt.Errorf("the connection was lost; the server or the agent of node %s may have stopped", pod.Spec.NodeName)
}
