package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/mainstay-cluster/mainstay/apiserver/cause"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/unixsock"
)

// Kubernetes' libraries log to standard error in a format of their own. That output is discarded, because commands
// report their own errors. The logger is global, and may be set only before any goroutine uses it.
func init() { klog.SetSlogLogger(slog.New(slog.DiscardHandler)) }

// SessionURL returns the address of a Pod's subresource on the server that responded last.
func (c *Client) SessionURL(pod *corev1.Pod, subresource string) *url.URL {
	return c.Server().JoinPath(Path(object.KindFor[*corev1.Pod](), pod.Namespace, pod.Name), subresource)
}

// DenialWithBinding returns the server's denial of a session with the binding to commit, which does not fit into the
// response to a WebSocket request. It returns nil if the server suggests none.
func (c *Client) DenialWithBinding(ctx context.Context, pod, subresource string) error {
	_, err := c.GetRaw(ctx, Request{Path: Path(object.KindFor[*corev1.Pod](), c.Namespace, pod) + "/" + subresource})
	apiErr, _ := errors.AsType[apiError](err)
	denial := &apierrors.StatusError{ErrStatus: apiErr.status}
	if !apierrors.HasStatusCause(denial, cause.SuggestedBinding) {
		return nil
	}
	return denial
}

// MayOpenSession reports whether the user has the permission for a subresource of a Pod in the client's namespace.
func (c *Client) MayOpenSession(ctx context.Context, pod, subresource string) (bool, error) {
	if c.localAdmin != nil {
		return true, nil
	}
	return c.isAllowed(ctx, accessSpec{ResourceAttributes: &authorizationv1.ResourceAttributes{
		Verb:        "get",
		Resource:    "pods",
		Subresource: subresource,
		Namespace:   c.Namespace,
		Name:        pod,
	}})
}

// SessionError wraps a session's error with the action and the Pod. It returns nil if err is nil.
func (c *Client) SessionError(ctx context.Context, pod *corev1.Pod, subresource string, err error) error {
	if err == nil {
		return nil
	}
	if upgradeErr, ok := errors.AsType[*httpstream.UpgradeFailureError](err); ok {
		err = upgradeErr.Cause
	}
	if apierrors.IsForbidden(err) && c.lacksSessionPermission(ctx, pod.Name, subresource) {
		const hint = "%w\nthe edit role grants this permission: ask for a RoleBinding to that role in namespace %s"
		err = cmp.Or(c.DenialWithBinding(ctx, pod.Name, subresource), fmt.Errorf(hint, err, pod.Namespace))
	}
	action := map[string]string{"exec": "exec in", "portforward": "forward to"}[subresource]
	return fmt.Errorf("%s %s: %w", action, composeview.PodTitle(pod), err)
}

// lacksSessionPermission is false if the user may open a session, so that a denial has another reason.
func (c *Client) lacksSessionPermission(ctx context.Context, pod, subresource string) bool {
	allowed, _ := c.MayOpenSession(ctx, pod, subresource) // if that is unknown, the usual advice applies
	return !allowed
}

// DisconnectReason finds out why the stream of a Pod's subresource was interrupted. The stream itself cannot carry a
// reason.
func (c *Client) DisconnectReason(ctx context.Context, pod *corev1.Pod, subresource string) error {
	allowed, err := c.MayOpenSession(ctx, pod.Name, subresource)
	var apiErr apiError
	switch {
	case errors.As(err, &apiErr) && apiErr.code == http.StatusUnauthorized && apiErr.status.Message != "":
		return command.Explain(err, "%s", output.OneLine(apiErr.status.Message))
	case err != nil:
		return err
	case !allowed:
		return fmt.Errorf("you no longer have permission for pods/%s in namespace %s", subresource, pod.Namespace)
	}
	current, err := Get[*corev1.Pod](WithOptionalReads(ctx), c, pod.Namespace, pod.Name)
	if IsNotFound(err) || err == nil && (current.UID != pod.UID || current.DeletionTimestamp != nil) {
		if composeview.PartOf(pod) != nil {
			return errors.New("the container has been removed")
		}
		return errors.New("the Pod has been deleted")
	}
	return fmt.Errorf("the connection was lost; the server or the agent of node %s may have stopped", pod.Spec.NodeName)
}

// OpenForSession is like open. On a server, it also gets the credentials with which root opens sessions without a role.
func (c *Connection) OpenForSession(ctx context.Context) (*Client, error) {
	opened, err := c.Open()
	if err != nil || filepath.Base(opened.kubeconfig) != "kubeconfig" {
		return opened, err
	}
	if token := localSessionToken(ctx, filepath.Dir(opened.kubeconfig)); token != "" {
		opened.localAdmin = rest.AnonymousClientConfig(opened.config)
		opened.localAdmin.BearerToken = token
		opened.servers = opened.servers[:1] // only this host's server knows the token
	}
	return opened, nil
}

// localSessionToken asks the server of a data directory for a token. It returns "" if there is no such server, if the
// user may not use its admin socket, or if it is too old. The kubeconfig's own permissions then apply.
func localSessionToken(ctx context.Context, dataDir string) (token string) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return unixsock.Dial(ctx, filepath.Join(dataDir, "admin.sock"))
	}
	admin := &http.Client{
		Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true},
		Timeout:   ResponseTimeout,
	}
	address := "http://admin/session-token?sudoUser=" + url.QueryEscape(os.Getenv("SUDO_USER"))
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, nil)
	if err != nil {
		return ""
	}
	resp, err := admin.Do(req)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK || json.NewDecoder(resp.Body).Decode(&token) != nil {
		return ""
	}
	return token
}

// SessionConfig returns the configuration with which exec and port-forward connect.
func (c *Client) SessionConfig() *rest.Config { return cmp.Or(c.localAdmin, c.config) }

// withoutQuorum returns r as a read of the server's own replica, which also works when the quorum is lost.
func withoutQuorum(r Request) Request {
	query := url.Values{"resourceVersion": {"0"}}
	maps.Copy(query, r.Query)
	r.Query = query
	return r
}

// RequestOneOff sends a request for a one-off Pod, with the credentials of sessions. It returns the Pod's name.
func (c *Client) RequestOneOff(ctx context.Context, req nodeproto.OneOffRequest) (string, error) {
	sender := c
	if c.localAdmin != nil {
		config := rest.AnonymousClientConfig(c.config)
		config.BearerToken = localSessionToken(ctx, filepath.Dir(c.kubeconfig)) // the first one may have expired
		var err error
		if sender, err = New(config, c.kubeconfig, c.Namespace); err != nil {
			return "", err
		}
	}
	err := sender.Get(ctx, Request{Method: http.MethodPost, Path: nodeproto.PathOneOff, Body: req}, &req)
	if refusal, ok := errors.AsType[apiError](err); ok && refusal.code == http.StatusMethodNotAllowed {
		return "", errors.New("the server is too old to run a service that is stopped: upgrade it")
	}
	return req.Pod, err
}

// RenewSessionToken replaces the short-lived credentials of OpenForSession. Call it after a long wait.
func (c *Client) RenewSessionToken(ctx context.Context) {
	if c.localAdmin != nil {
		c.localAdmin.BearerToken = localSessionToken(ctx, filepath.Dir(c.kubeconfig))
	}
}
