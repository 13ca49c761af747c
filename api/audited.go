package api

import (
	"errors"
	"net/http"
	"slices"

	"github.com/mainstay-cluster/mainstay/api/audit"
)

func isSecret(access Access) bool { return access.Group == "" && access.Resource == "secrets" }

// topicOf returns the audit topic of an access, or "" if it is not sensitive.
func topicOf(access Access) audit.Topic {
	switch {
	case isSecret(access), access.Path == mainstayPrefix+"plan": // a plan says which Secrets exist
		return audit.Secrets
	case access.Subresource == "log":
		return audit.Logs
	case isRemote(access.Subresource), access.Subresource == "ephemeralcontainers" && access.Verb != "get":
		return audit.Shells
	}
	return ""
}

func entryOf(r *http.Request, id Identity, access Access) audit.Entry {
	return audit.Entry{
		User:        id.Name,
		Groups:      id.Groups,
		From:        r.RemoteAddr,
		Verb:        access.Verb,
		Group:       access.Group,
		Resource:    access.Resource,
		Subresource: access.Subresource,
		Namespace:   access.Namespace,
		Name:        access.Name,
		Path:        access.Path,
	}
}

// auditRead records an allowed access if it is sensitive.
func (a *API) auditRead(r *http.Request, access Access) {
	topic := topicOf(access)
	if topic == "" {
		return
	}
	entry := entryOf(r, callerOf(r), access)
	entry.Topic = topic
	if topic == audit.Secrets {
		entry.Values = a.ticketOf(r).maySeeValues(access)
	} else {
		query := r.URL.Query()
		entry.Container, entry.Program = query.Get("container"), query.Get("command")
	}
	a.Audit.Record(entry)
}

// refusalCodes are the answers to callers without credentials, without a right, and with a write.
var refusalCodes = []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusMethodNotAllowed}

// auditError records the error that a request ends with, if it is a refusal.
func (a *API) auditError(r *http.Request, err error) {
	if slices.Contains(refusalCodes, int(statusOf(err).Code)) {
		a.auditRefusal(r, accessOf(r), err)
	}
}

// auditRefusal records the first refusal of a request.
func (a *API) auditRefusal(r *http.Request, access Access, err error) {
	t := r.Context().Value(ticketKey{}).(*ticket)
	t.mu.Lock()
	id, audited := t.id, t.audited
	t.audited = true
	t.mu.Unlock()
	if !audited {
		entry := entryOf(r, id, access)
		entry.Topic, entry.Code = audit.Refused, int(statusOf(err).Code)
		if access.Path == "" { // refused plans must not use up the allowance for Secrets
			entry.About = topicOf(access)
		}
		if ended := (endedCredentials{}); errors.As(err, &ended) {
			entry.User = ended.owner
		}
		a.Audit.Record(entry)
	}
}
