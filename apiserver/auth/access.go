package auth

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/cluster/rbac"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Access is one thing that a caller wants to do: a verb with either a resource or a path.
type Access = rbac.Access

// ListEverything is the permission to list all objects of all kinds. Responses that may mention any object need it.
var ListEverything = Access{Verb: "list", Group: "*", Resource: "*"}

// ReadVerbs are the verbs that discovery lists for every kind in the store.
var ReadVerbs = metav1.Verbs{"get", "list", "watch"}

// supportedActions are the only requests besides reads that Mainstay supports. None of them changes desired state.
var supportedActions = []Access{
	{Verb: "create", Resource: "pods", Subresource: "attach"},
	{Verb: "create", Resource: "pods", Subresource: "exec"},
	{Verb: "create", Resource: "pods", Subresource: "portforward"},
	{Verb: "create", Group: "authentication.k8s.io", Resource: "selfsubjectreviews"},
	{Verb: "create", Group: "authentication.k8s.io", Resource: "tokenreviews"},
	{Verb: "create", Group: "authorization.k8s.io", Resource: "localsubjectaccessreviews"},
	{Verb: "create", Group: "authorization.k8s.io", Resource: "selfsubjectaccessreviews"},
	{Verb: "create", Group: "authorization.k8s.io", Resource: "selfsubjectrulesreviews"},
	{Verb: "create", Group: "authorization.k8s.io", Resource: "subjectaccessreviews"},
	{Verb: "patch", Resource: "pods", Subresource: "ephemeralcontainers"},
	{Verb: "escalate", Resource: "pods", Subresource: "ephemeralcontainers"}, // for privileged debug containers
}

// summaryPaths are the paths whose responses are built from objects. They require permission to read those objects, and
// a rule for the path itself grants nothing.
var summaryPaths = map[string][]Access{
	request.MainstayPrefix + "health":  {}, // the handler checks the permission for each subject
	request.MainstayPrefix + "plan":    {ListEverything},
	request.MainstayPrefix + "servers": {{Verb: "list", Group: object.GroupVersion.Group, Resource: "servers"}},
	request.MainstayPrefix + "poll":    {{Verb: "list", Group: object.GroupVersion.Group, Resource: "revisions"}},

	request.MainstayPrefix + "custom-resources": {ListEverything}, // it is built from Pods and roles, too
	request.MainstayPrefix + "scrape-targets":   {},               // the handler checks the permission for each object
	request.MainstayPrefix + "hosts": {
		{Verb: "list", Resource: "services"},
		{Verb: "list", Group: "networking.k8s.io", Resource: "ingresses"},
		{Verb: "list", Group: "gateway.networking.k8s.io", Resource: "gateways"},
		{Verb: "list", Group: "gateway.networking.k8s.io", Resource: "httproutes"},
		{Verb: "list", Group: "gateway.networking.k8s.io", Resource: "grpcroutes"},
	},
}

// RequiredPermissions returns the permissions that an access needs. It returns nil for a write, because no role can
// allow a write.
func RequiredPermissions(access Access) []Access {
	if permissions, ok := summaryPaths[access.Path]; ok {
		return permissions
	}
	action := access
	action.Namespace, action.Name = "", ""
	switch {
	case access.Verb == "get" && request.IsSession(access.Subresource):
		// A WebSocket starts with GET, but the permission to read must not open a shell.
		create := access
		create.Verb = "create"
		return []Access{access, create}
	case access.Verb == "get" && isBuildLog(access):
		access.Subresource = ""
		return []Access{access, accessToLogs(access.Namespace)}
	case slices.Contains(ReadVerbs, access.Verb), slices.Contains(supportedActions, action):
		return []Access{access}
	}
	return nil
}

// MethodVerbs maps HTTP methods to the verbs of RBAC rules.
var MethodVerbs = map[string]string{
	http.MethodGet:    "get",
	http.MethodHead:   "get",
	http.MethodPost:   "create",
	http.MethodPut:    "update",
	http.MethodPatch:  "patch",
	http.MethodDelete: "delete",
}

// AccessOf returns what a request asks for.
func AccessOf(r *http.Request) Access {
	verb := cmp.Or(MethodVerbs[r.Method], "write")
	info, ok := request.ParsePath(r.URL.Path)
	if !ok {
		return Access{Verb: verb, Path: cmp.Or(r.URL.Path, "/")}
	}
	access := Access{
		Verb:      verb,
		Group:     info.Group,
		Resource:  info.Resource,
		Namespace: info.Key.Namespace,
		Name:      info.Key.Name,
	}
	access.Subresource, _, _ = strings.Cut(info.Subresource, "/")
	if verb == "get" && access.Name == "" {
		access.Verb, access.Name = collectionAccess(r)
	}
	if !info.Namespaced {
		return ClusterScoped(access)
	}
	return access
}

// collectionAccess returns the verb of a list or watch request. If a field selector matches exactly one metadata.name,
// it also returns that name. It parses the request as the handler does, so that the two cannot disagree.
func collectionAccess(r *http.Request) (verb, name string) {
	opts, err := request.ListOptions(r)
	if err != nil {
		return "list", "" // the handler reports the error
	}
	if opts.FieldSelector != nil {
		name, _ = opts.FieldSelector.RequiresExactMatch("metadata.name")
	}
	if opts.Watch {
		return "watch", name
	}
	return "list", name
}

// ClusterScoped returns the access without a namespace. The exception is a get of a Namespace. A Namespace is treated
// as being inside itself, so that a RoleBinding can grant access to it.
func ClusterScoped(access Access) Access {
	access.Namespace = ""
	if access.Group == "" && access.Resource == "namespaces" && access.Verb == "get" {
		access.Namespace = access.Name
	}
	return access
}

// AccessToGet returns the access that is needed to get one object.
func AccessToGet(kind object.Kind, namespace, name string) Access {
	access := Access{
		Verb:      "get",
		Group:     kind.Group,
		Resource:  kind.Resource,
		Namespace: namespace,
		Name:      name,
	}
	if !kind.Namespaced {
		return ClusterScoped(access)
	}
	return access
}

// AccessToList returns the access that is needed to list a kind in a namespace, or in the whole cluster if that is "".
func AccessToList(kind object.Kind, namespace string) Access {
	return Access{Verb: "list", Group: kind.Group, Resource: kind.Resource, Namespace: namespace}
}

// IsProxy reports whether an access sends HTTP requests to a Pod.
func IsProxy(access Access) bool {
	return access.Group == "" && access.Subresource == request.ProxySubresource &&
		(access.Resource == "pods" || access.Resource == "services")
}
