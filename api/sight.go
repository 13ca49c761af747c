package api

import (
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/api/audit"
	"github.com/mainstay-cluster/mainstay/object"
)

// detailsHidden replaces the message of a Revision for callers who may not read everything.
const detailsHidden = "only those who may read everything see the details"

// readCluster is the right to know the repository and the servers' troubles.
var readCluster = Access{Verb: "list", Group: object.GroupVersion.Group, Resource: "clusters"}

// sight is what one caller sees of the objects that a request was authorized for. Some kinds describe other objects,
// so the right to the kind is not enough.
type sight struct {
	kind   object.Kind
	r      *http.Request
	access Access
	ticket *ticket
	whole  bool // the caller sees the values of a Secret, or the details of Revisions
}

// sightOf returns the sight of a request on a Kubernetes path.
func (a *API) sightOf(r *http.Request, kind object.Kind) sight {
	return a.sightFor(r, kind, accessOf(r))
}

func (a *API) sightFor(r *http.Request, kind object.Kind, access Access) sight {
	s := sight{
		kind:   kind,
		r:      r,
		access: access,
		ticket: a.ticketOf(r),
	}
	if kind.GroupKind() == object.KindFor[*object.Revision]().GroupKind() {
		s.whole = s.ticket.may(everything)
	} else {
		s.whole = s.ticket.maySeeValues(s.access)
	}
	return s
}

// see returns the part of obj that the caller may see. It returns nil if the caller must not know that obj exists.
func (s *sight) see(obj object.Object) object.Object {
	switch o := obj.(type) {
	case nil:
		return nil
	case *corev1.Secret:
		if s.whole && s.covers(o) {
			return o
		}
	case *object.Source:
		if !s.ticket.may(s.accessToDeclared(o)) {
			return nil
		}
	case *corev1.Event:
		// Events about the Cluster are in the namespace default, but they quote the repository and its forge.
		if o.InvolvedObject.APIVersion == object.GroupVersion.String() && !s.ticket.may(readCluster) {
			return nil
		}
	case *eventsv1.Event:
		if s.see(toCoreEvent(o)) == nil {
			return nil
		}
	case *object.Revision:
		if !s.whole {
			return withoutDetails(o)
		}
	}
	return visible(s.kind, obj)
}

// covers reports whether a Secret is among those that the request was authorized for.
func (s *sight) covers(secret *corev1.Secret) bool {
	return (s.access.Namespace == "" || s.access.Namespace == secret.Namespace) &&
		(s.access.Name == "" || s.access.Name == secret.Name)
}

// accessToDeclared returns the access to the object of a Source that corresponds to the request.
func (s *sight) accessToDeclared(source *object.Source) Access {
	kind, ok := declaredKind(source)
	if !ok {
		return everything
	}
	if s.access.Verb == "get" {
		return getting(kind, source.Namespace, source.Spec.Name)
	}
	return Access{Verb: s.access.Verb, Group: kind.Group, Resource: kind.Resource, Namespace: source.Namespace}
}

// declaredKind returns the kind of a Source's object. Of a custom kind it returns only what rules refer to, which the
// Source's name contains. So it also works when the definition has been deleted.
func declaredKind(source *object.Source) (object.Kind, bool) {
	stored, isCustom := strings.CutPrefix(source.Name, object.KindFor[*object.CustomObject]().Resource+".")
	if !isCustom {
		return object.ByGVK(schema.FromAPIVersionAndKind(source.Spec.APIVersion, source.Spec.Kind))
	}
	definition, _, _ := strings.Cut(stored, ":")
	kind := object.Kind{Namespaced: source.Namespace != ""}
	kind.Resource, kind.Group, _ = strings.Cut(definition, ".")
	return kind, true
}

// withoutDetails returns a Revision without the texts that name objects and files of any namespace.
func withoutDetails(revision *object.Revision) *object.Revision {
	r := *revision
	r.Annotations = nil
	r.Status.Problems, r.Status.Confirm = nil, ""
	if r.Status.Message != "" || len(revision.Status.Problems) > 0 {
		r.Status.Message = detailsHidden
	}
	return &r
}

// record writes the Secrets that objs reveal to the audit log. A Secret that the request names is recorded already.
func (s *sight) record(objs ...object.Object) {
	var names []string
	for _, obj := range objs {
		switch o := obj.(type) {
		case *corev1.Secret:
			if s.access.Name == "" {
				names = append(names, o.Namespace+"/"+o.Name)
			}
		case *object.Source:
			if o.Spec.APIVersion == "v1" && o.Spec.Kind == "Secret" {
				names = append(names, o.Namespace+"/"+o.Spec.Name)
			}
		}
	}
	if len(names) > 0 {
		entry := entryOf(s.r, callerOf(s.r), s.access)
		entry.Topic, entry.Secrets = audit.Secrets, names
		s.ticket.api.Audit.Record(entry)
	}
}

// authorizeFields returns an error if a request for usage selects by fields that its caller may not read. The usage of
// a Pod or node shows only its name and namespace, but a selector could be used to guess any other field.
func (a *API) authorizeFields(q request, measured object.Kind, selector fields.Selector) error {
	hidden := func(r fields.Requirement) bool { return r.Field != "metadata.name" && r.Field != "metadata.namespace" }
	if selector == nil || !slices.ContainsFunc(selector.Requirements(), hidden) {
		return nil
	}
	return a.authorize(q.r, Access{Verb: "list", Resource: measured.Resource, Namespace: q.key.Namespace})
}
