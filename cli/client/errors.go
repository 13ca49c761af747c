package client

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/cause"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
)

// apiError is an API response that reports an error.
type apiError struct {
	code   int
	status metav1.Status
	text   string
}

func (apiErr apiError) Error() string { return apiErr.text }

func IsNotFound(err error) bool { return HasCode(err, http.StatusNotFound) }

func IsGone(err error) bool { return HasCode(err, http.StatusGone) }

func HasCode(err error, code int) bool {
	var apiErr apiError
	return errors.As(err, &apiErr) && apiErr.code == code
}

// IsUnavailable reports whether err is specific to this server, so that another server is worth trying.
func IsUnavailable(err error) bool {
	codes := []int{http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}
	apiErr, isResponse := errors.AsType[apiError](err)
	return !isResponse || slices.Contains(codes, apiErr.code)
}

// FirstUnexpected returns the first error that is due neither to a missing permission nor to an older server.
func FirstUnexpected(errs ...error) error {
	return cmp.Or(slices.DeleteFunc(errs, func(err error) bool { return IsForbidden(err) || IsNotFound(err) })...)
}

// maxErrorBytes limits how much of an error response is read.
const maxErrorBytes = 1 << 20

// errorFromResponse converts an error response to an apiError. For 401 and 403, the error includes a remedy.
func (c *Client) errorFromResponse(resp *http.Response) error {
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxErrorBytes))
	if err != nil {
		return c.TransportError(resp.Request.Context(), err)
	}
	apiErr := apiError{code: resp.StatusCode}
	if json.Unmarshal(data, &apiErr.status) != nil || apiErr.status.Message == "" {
		apiErr.status.Message = output.OneLine(string(data))
	}
	switch {
	case apiErr.code == http.StatusUnauthorized:
		apiErr.text = c.unauthorizedText(resp.Request, apiErr.status.Message)
	case apiErr.code == http.StatusForbidden:
		apiErr.text = c.explainForbidden(apiErr.status)
	case apiErr.status.Message != "":
		apiErr.text = apiErr.status.Message
	default:
		apiErr.text = fmt.Sprintf("server %s responded with %s to %s",
			c.Server().Host, resp.Status, resp.Request.URL.Path)
	}
	return apiErr
}

// TransportError wraps a transport error with an explanation and a remedy.
func (c *Client) TransportError(ctx context.Context, err error) error {
	var unknownCA x509.UnknownAuthorityError
	var hostnameErr x509.HostnameError
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.As(err, &unknownCA):
		const text = "the server at %s does not match %s: its certificate was issued by another CA\n" +
			"If its data directory was recreated, use the new kubeconfig from that directory."
		return command.Explain(err, text, c.Server().Host, c.kubeconfig)
	case errors.As(err, &hostnameErr):
		const text = "the server's certificate is not valid for %s: %s"
		return command.Explain(err, text, c.Server().Host, hostnameErr.Error())
	}
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		err = wrapped.Err
	}
	if pluginErr := c.pluginFailure(err); pluginErr != nil {
		return pluginErr
	}
	const text = "cannot connect to the server at %s: %s\nIs `mainstay up` running there? The address is from %s."
	return command.Explain(err, text, c.Server().Host, err, c.kubeconfig)
}

func IsForbidden(err error) bool { return HasCode(err, http.StatusForbidden) }

// IgnoreForbidden drops a 403. Use it for requests that only add a hint to the output.
func IgnoreForbidden(err error) error {
	if IsForbidden(err) {
		return nil
	}
	return err
}

// ForbiddenReason returns the server's explanation of a 403, such as `User "ada" cannot list resource "nodes" …`.
func ForbiddenReason(err error) string {
	apiErr, _ := errors.AsType[apiError](err)
	return output.OneLine(forbiddenCause(apiErr.status).Message)
}

// forbiddenCause returns why the server responded with 403.
func forbiddenCause(status metav1.Status) metav1.StatusCause {
	if c, ok := cause.OfForbidden(status); ok {
		return c
	}
	return legacyForbiddenCause(status.Message)
}

// unauthorizedText explains why the server did not accept the credentials of a request.
func (c *Client) unauthorizedText(r *http.Request, message string) string {
	text := fmt.Sprintf("the server %s does not accept the credentials in %s", c.Server().Host, c.kubeconfig)
	if r.Header.Get("Authorization") != "" { // the server knows what is wrong with a token
		return text + ": " + output.OneLine(message)
	}
	return text + "\nThe credentials are for another cluster, or for one whose data directory was deleted: " +
		"use the kubeconfig in the server's data directory."
}

// explainForbidden says which permission is missing, and what to do about it.
func (c *Client) explainForbidden(status metav1.Status) string {
	text := fmt.Sprintf("the server %s does not allow this with the credentials in %s: %s",
		c.Server().Host, c.kubeconfig, status.Message)
	switch forbiddenCause(status).Type {
	case cause.MissingNamespacePermission:
		return text + "\nChoose another namespace with -n, or ask for a RoleBinding in Git."
	case cause.MissingClusterPermission:
		return text + "\nPermissions in a namespace are not enough: this needs a ClusterRoleBinding in Git."
	}
	return text
}

// pluginFailure returns the error for a credential plugin that has failed, or nil if err has another cause. client-go
// has no error type for plugin failures.
func (c *Client) pluginFailure(err error) error {
	reason, ok := strings.CutPrefix(err.Error(), "getting credentials: ")
	if !ok {
		return nil
	}
	text := fmt.Sprintf("the credential plugin in %s failed: %s", c.kubeconfig, reason)
	return apiError{code: http.StatusUnauthorized, text: text} // so that no other server is tried
}

// legacyForbiddenCause derives the cause of a 403 from its message, for servers that predate package cause. The strings
// must match what those servers send, so never reword them.
func legacyForbiddenCause(message string) metav1.StatusCause {
	c := metav1.StatusCause{Type: cause.RequestDenied, Message: message}
	if _, why, ok := strings.Cut(message, "forbidden: "); ok {
		c.Message = why
	}
	switch {
	case strings.Contains(message, " in the namespace "):
		c.Type = cause.MissingNamespacePermission
	case strings.HasSuffix(message, " at the cluster scope"), strings.HasSuffix(message, " in the whole cluster"):
		c.Type = cause.MissingClusterPermission
	}
	return c
}
