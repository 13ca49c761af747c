package cli

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
)

func isForbidden(err error) bool { return hasCode(err, http.StatusForbidden) }

// unlessForbidden drops the error of a request that only adds a hint to the answer.
func unlessForbidden(err error) error {
	if isForbidden(err) {
		return nil
	}
	return err
}

// missingRight returns the server's explanation of a refusal, such as `User "ada" cannot list resource "nodes" …`.
func missingRight(err error) string {
	var f failure
	errors.As(err, &f)
	if _, why, ok := strings.Cut(f.status.Message, "forbidden: "); ok {
		return oneLine(why)
	}
	return oneLine(f.status.Message)
}

// unauthorizedText explains why the server did not accept the credentials of a request.
func (c *client) unauthorizedText(r *http.Request, message string) string {
	text := fmt.Sprintf("the server %s does not accept the credentials in %s", c.server().Host, c.kubeconfig)
	if r.Header.Get("Authorization") != "" { // the server knows what is wrong with a token
		return text + ": " + oneLine(message)
	}
	return text + "\nThey belong to another cluster, or to one whose data directory was deleted: " +
		"use the kubeconfig in the server's data directory."
}

// forbiddenText says which right is missing, and what to do about it.
func (c *client) forbiddenText(message string) string {
	text := fmt.Sprintf("the server %s does not allow this with the credentials in %s: %s",
		c.server().Host, c.kubeconfig, message)
	switch {
	case strings.Contains(message, " in the namespace "):
		return text + "\nChoose another namespace with -n, or ask for a RoleBinding in Git."
	case strings.HasSuffix(message, " at the cluster scope"), strings.HasSuffix(message, " in the whole cluster"):
		return text + "\nRights in a namespace are not enough for this: it needs a ClusterRoleBinding in Git."
	}
	return text
}

// pluginFailure returns the error for a credential plugin that has failed, or nil if err has another cause. client-go
// has no error type for it.
func (c *client) pluginFailure(err error) error {
	why, ok := strings.CutPrefix(err.Error(), "getting credentials: ")
	if !ok {
		return nil
	}
	text := fmt.Sprintf("the credential plugin in %s has failed: %s", c.kubeconfig, why)
	return failure{code: http.StatusUnauthorized, text: text} // so that no other server is tried
}

// needsCommits names all the rights that it takes to follow commits, if err is a refusal.
func needsCommits(err error) error {
	if !isForbidden(err) {
		return err
	}
	const text = "you may not see the cluster's commits: %s\n" +
		"That needs a ClusterRoleBinding in Git for get, list and watch on revisions and clusters in the API group " +
		"mainstay.dev. `mainstay status` shows whether your own workloads are ready."
	return advice{fmt.Sprintf(text, missingRight(err)), err}
}

// needsEverything says what to use instead of `plan`, if err is a refusal.
func needsEverything(err error) error {
	if !isForbidden(err) {
		return err
	}
	return advice{"plan needs the right to list everything in the whole cluster; " +
		"use `mainstay lint` or `kubectl diff`", err}
}

// hiddenProblems stands for the problems of a commit when the server sends only their number.
func hiddenProblems(total int) string {
	return plural(total, "problem") + " that your roles do not let you see: run `mainstay lint` in the repository"
}

// hiddenDeletions is like hiddenProblems for a held commit.
func hiddenDeletions(total int) string {
	return plural(total, "deletion") + " that your roles do not let you see: ask somebody who may run `mainstay plan`"
}

// unlessHidden turns the refusal of one part of a description into a row that names the missing right.
func (d *description) unlessHidden(label string, err error) error {
	if isForbidden(err) {
		d.row(label, "<hidden> %s", missingRight(err))
		return nil
	}
	return err
}
