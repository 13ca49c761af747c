package cli

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/cause"
	"github.com/mainstay-cluster/mainstay/internal/redact"
)

func isForbidden(err error) bool { return hasCode(err, http.StatusForbidden) }

// ignoreForbidden drops a 403. Use it for requests that only add a hint to the output.
func ignoreForbidden(err error) error {
	if isForbidden(err) {
		return nil
	}
	return err
}

// forbiddenReason returns the server's explanation of a 403, such as `User "ada" cannot list resource "nodes" …`.
func forbiddenReason(err error) string {
	var apiErr apiError
	errors.As(err, &apiErr)
	return oneLine(forbiddenCause(apiErr.status).Message)
}

// forbiddenCause returns why the server responded with 403.
func forbiddenCause(status metav1.Status) metav1.StatusCause {
	if c, ok := cause.OfForbidden(status); ok {
		return c
	}
	return legacyForbiddenCause(status.Message)
}

// unauthorizedText explains why the server did not accept the credentials of a request.
func (c *client) unauthorizedText(r *http.Request, message string) string {
	text := fmt.Sprintf("the server %s does not accept the credentials in %s", c.server().Host, c.kubeconfig)
	if r.Header.Get("Authorization") != "" { // the server knows what is wrong with a token
		return text + ": " + oneLine(message)
	}
	return text + "\nThe credentials are for another cluster, or for one whose data directory was deleted: " +
		"use the kubeconfig in the server's data directory."
}

// explainForbidden says which permission is missing, and what to do about it.
func (c *client) explainForbidden(status metav1.Status) string {
	text := fmt.Sprintf("the server %s does not allow this with the credentials in %s: %s",
		c.server().Host, c.kubeconfig, status.Message)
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
func (c *client) pluginFailure(err error) error {
	reason, ok := strings.CutPrefix(err.Error(), "getting credentials: ")
	if !ok {
		return nil
	}
	text := fmt.Sprintf("the credential plugin in %s failed: %s", c.kubeconfig, reason)
	return apiError{code: http.StatusUnauthorized, text: text} // so that no other server is tried
}

// explainCommitPermissions replaces a 403 with an error that lists the permissions required to see commits.
func explainCommitPermissions(err error) error {
	if !isForbidden(err) {
		return err
	}
	const text = "you do not have permission to see the cluster's commits: %s\n" +
		"That needs a ClusterRoleBinding in Git for get, list and watch on revisions and clusters in the API group " +
		"mainstay.dev. `mainstay status` shows whether your own workloads are ready."
	return explain(err, text, forbiddenReason(err))
}

// explainPlanPermissions replaces a 403 with an error that suggests alternatives to `plan`.
func explainPlanPermissions(err error) error {
	if !isForbidden(err) {
		return err
	}
	return explain(err, "plan requires permission to list everything in the whole cluster; "+
		"use `mainstay lint` or `kubectl diff`")
}

// hiddenProblems returns the text that replaces a commit's problems when the server sends only a count.
func hiddenProblems(total int) string {
	return plural(total, "problem") + " that you lack permission to see: run `mainstay lint` in the repository"
}

// hiddenDeletions is like hiddenProblems for a held commit.
func hiddenDeletions(total int) string {
	return plural(total, "deletion") + " that you lack permission to see: ask someone who can run `mainstay plan`"
}

// noteIfForbidden turns a 403 for one part of a description into a row that names the missing permission.
func (d *description) noteIfForbidden(label string, err error) error {
	if isForbidden(err) {
		d.row(label, "%s %s", redact.Hidden, forbiddenReason(err))
		return nil
	}
	return err
}
