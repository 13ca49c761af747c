package api

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/api/rbac"
	"github.com/mainstay-cluster/mainstay/object"
)

// Access is one thing that a caller wants to do: a verb with either a resource or a path.
type Access = rbac.Access

// everything is the right to list all objects of all kinds. Answers that may mention any object need it.
var everything = Access{Verb: "list", Group: "*", Resource: "*"}

// actions are the only requests besides reads that Mainstay carries out. None of them changes desired state.
var actions = []Access{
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
	{Verb: "escalate", Resource: "pods", Subresource: "ephemeralcontainers"}, // see secureDebug
}

// summaries are the paths whose answers are made from objects. They need the rights to these objects, and a rule for
// the path itself grants nothing.
var summaries = map[string][]Access{
	mainstayPrefix + "plan":    {everything},
	mainstayPrefix + "servers": {{Verb: "list", Group: object.GroupVersion.Group, Resource: "servers"}},

	mainstayPrefix + "custom-resources": {everything}, // it is made from Pods and roles, too
	mainstayPrefix + "hosts": {
		{Verb: "list", Resource: "services"},
		{Verb: "list", Group: "networking.k8s.io", Resource: "ingresses"},
		{Verb: "list", Group: "gateway.networking.k8s.io", Resource: "gateways"},
		{Verb: "list", Group: "gateway.networking.k8s.io", Resource: "httproutes"},
		{Verb: "list", Group: "gateway.networking.k8s.io", Resource: "grpcroutes"},
	},
}

// rightsFor returns the rights that an access needs. It returns nil for a write, which no role can allow.
func rightsFor(access Access) []Access {
	if rights, ok := summaries[access.Path]; ok {
		return rights
	}
	action := access
	action.Namespace, action.Name = "", ""
	switch {
	case access.Verb == "get" && isRemote(access.Subresource):
		// A WebSocket starts with GET, but the right to read must not open a shell.
		create := access
		create.Verb = "create"
		return []Access{access, create}
	case slices.Contains(verbs, access.Verb), slices.Contains(actions, action):
		return []Access{access}
	}
	return nil
}

// decide reports whether a policy gives id the access. Every decision about a reader is made here.
func decide(policy *rbac.Policy, id Identity, access Access) bool {
	rights := rightsFor(access)
	lacks := func(right Access) bool { return !policy.Allows(id.user(), right) }
	return id.Name != "" && !id.isMachine() && rights != nil && !slices.ContainsFunc(rights, lacks)
}

// allowed reports whether id has the access now. It records nothing.
func (a *API) allowed(id Identity, access Access) bool { return decide(a.policy(), id, access) }

// authorize returns an error unless the caller of r has the access. It records refusals and sensitive reads in the
// audit log. If the caller loses the access later, the context of r ends and nothing more of the answer is sent.
func (a *API) authorize(r *http.Request, access Access) error {
	id := callerOf(r)
	if !a.caughtUp.Load() && !id.in(GroupViewers) && !id.isMachine() {
		// While the log is replayed, the store may lack a binding, or have one that was removed long ago.
		if _, err := a.consistent(r.Context()); err != nil {
			return err
		}
	}
	if !a.ticketOf(r).may(access) {
		err := denial(id, access)
		a.auditRefusal(r, access, err)
		return err
	}
	a.auditRead(r, access)
	return nil
}

// denial returns the error for a missing right, in the form that Kubernetes' clients know. It depends only on the
// request, so it is the same whether or not the object exists.
func denial(id Identity, access Access) error {
	if id.in(GroupNodes) {
		return forbidden("node " + id.Name + " may use the endpoints under /mainstay/v1/node/ only")
	}
	if rights, ok := summaries[access.Path]; ok {
		return forbidden(fmt.Sprintf("User %q cannot use %s: it needs the right to list %s in the whole cluster",
			id.Name, access.Path, resourcesIn(rights)))
	}
	if access.Path != "" {
		return forbidden(fmt.Sprintf("User %q cannot %s path %q", id.Name, access.Verb, access.Path))
	}
	verb, resource, scope := access.Verb, access.Resource, "at the cluster scope"
	if access.Subresource != "" {
		resource += "/" + access.Subresource
	}
	if verb == "get" && isRemote(access.Subresource) {
		verb = "get and create"
	}
	if access.Namespace != "" {
		scope = fmt.Sprintf("in the namespace %q", access.Namespace)
	}
	why := fmt.Sprintf("User %q cannot %s resource %q in API group %q %s", id.Name, verb, resource, access.Group, scope)
	what := schema.GroupResource{Group: access.Group, Resource: access.Resource}
	return apierrors.NewForbidden(what, access.Name, errors.New(why))
}

func resourcesIn(rights []Access) string {
	if slices.Contains(rights, everything) {
		return "everything"
	}
	var names []string
	for _, right := range rights {
		names = append(names, right.Resource)
	}
	return strings.Join(names, ", ")
}

// methodVerbs maps HTTP methods to the verbs of RBAC rules.
var methodVerbs = map[string]string{
	http.MethodGet:    "get",
	http.MethodHead:   "get",
	http.MethodPost:   "create",
	http.MethodPut:    "update",
	http.MethodPatch:  "patch",
	http.MethodDelete: "delete",
}

// accessOf returns what a request asks for.
func accessOf(r *http.Request) Access {
	verb := cmp.Or(methodVerbs[r.Method], "write")
	at, ok := parsePath(r.URL.Path)
	if !ok {
		return Access{Verb: verb, Path: cmp.Or(r.URL.Path, "/")}
	}
	access := Access{
		Verb:      verb,
		Group:     at.group,
		Resource:  at.resource,
		Namespace: at.key.Namespace,
		Name:      at.key.Name,
	}
	access.Subresource, _, _ = strings.Cut(at.sub, "/")
	if verb == "get" && access.Name == "" {
		access.Verb, access.Name = collectionAccess(r)
	}
	if !at.namespaced {
		return clusterScoped(access)
	}
	return access
}

// collectionAccess returns the verb of a request for a collection, and the name if it selects only one. It parses the
// request as the handler does, so that the two cannot disagree.
func collectionAccess(r *http.Request) (verb, name string) {
	opts, err := listOptions(r)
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

// clusterScoped returns the access without a namespace. The exception is a Namespace, which counts as being in itself,
// so that a RoleBinding can grant it.
func clusterScoped(access Access) Access {
	access.Namespace = ""
	if access.Group == "" && access.Resource == "namespaces" && access.Verb == "get" {
		access.Namespace = access.Name
	}
	return access
}

// getting returns the access that reads one object.
func getting(kind object.Kind, namespace, name string) Access {
	access := Access{
		Verb:      "get",
		Group:     kind.Group,
		Resource:  kind.Resource,
		Namespace: namespace,
		Name:      name,
	}
	if !kind.Namespaced {
		return clusterScoped(access)
	}
	return access
}
