package auth

import (
	"errors"
	"net/http"
	"slices"

	"github.com/mainstay-cluster/mainstay/apiserver/audit"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

func isSecret(access Access) bool { return access.Group == "" && access.Resource == "secrets" }

// auditTopic returns the audit topic of an access, or "" if it is not sensitive.
func auditTopic(access Access) audit.Topic {
	switch {
	case isSecret(access), access.Path == request.MainstayPrefix+"plan": // a plan says which Secrets exist
		return audit.Secrets
	case access.Subresource == "log":
		return audit.Logs
	case request.IsSession(access.Subresource), IsProxy(access),
		access.Subresource == request.DebugSubresource && access.Verb != "get":
		return audit.Shells
	}
	return ""
}

func auditEntry(r *http.Request, id Identity, access Access) audit.Entry {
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
func (a *Authorizer) auditRead(r *http.Request, access Access) {
	topic := auditTopic(access)
	if topic == "" {
		return
	}
	entry := auditEntry(r, CallerOf(r), access)
	entry.Topic = topic
	if topic == audit.Secrets {
		entry.Values = AuthzOf(r).allowsSecretValues(access)
	} else if !IsProxy(access) { // a proxy request's query belongs to the Pod
		query := r.URL.Query()
		entry.Container, entry.Program = query.Get("container"), query.Get("command")
		if query.Has(nodeproto.ParamRun) {
			entry.Program, entry.RunAs = query.Get(nodeproto.ParamRun), query.Get(nodeproto.ParamRunAs)
			entry.Fresh = request.IsTrue(query.Get(nodeproto.ParamFresh))
		}
	}
	a.Audit.Record(entry)
}

// auditedCodes are the status codes for missing credentials, a missing permission, and a rejected write.
var auditedCodes = []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusMethodNotAllowed}

// AuditError records the error that a request ends with, if it is a denial.
func (a *Authorizer) AuditError(r *http.Request, err error) {
	if slices.Contains(auditedCodes, int(respond.StatusOf(err).Code)) {
		a.auditDenial(r, AccessOf(r), err)
	}
}

// auditDenial records the first denial of a request.
func (a *Authorizer) auditDenial(r *http.Request, access Access, err error) {
	authz := r.Context().Value(requestAuthzKey{}).(*RequestAuthz)
	authz.mu.Lock()
	id, audited := authz.id, authz.audited
	authz.audited = true
	authz.mu.Unlock()
	if !audited {
		entry := auditEntry(r, id, access)
		entry.Topic, entry.Code = audit.Refused, int(respond.StatusOf(err).Code)
		// Denials are rate-limited per topic. Non-resource requests get no topic, so that denied plan requests cannot
		// crowd out denied reads of Secrets.
		if access.Path == "" {
			entry.DeniedTopic = auditTopic(access)
		}
		if invalid := (invalidCredentialsError{}); errors.As(err, &invalid) {
			entry.User = invalid.owner
		}
		a.Audit.Record(entry)
	}
}
