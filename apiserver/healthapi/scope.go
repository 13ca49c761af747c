package healthapi

import (
	"fmt"
	"net/http"
	"slices"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/cause"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/state"
)

const kindCluster = "Cluster"

// subjectKinds returns the kinds whose objects have a health: those in namespaces, and the others.
func subjectKinds() (namespaced, clusterScoped []object.Kind) {
	namespaced = append(object.Workloads(),
		object.KindFor[*corev1.Pod](),
		object.KindFor[*corev1.Service](),
		object.KindFor[*corev1.PersistentVolumeClaim](),
		object.KindFor[*object.Backup](),
		object.KindFor[*object.VolumeTask](),
		object.KindFor[*object.Build](),
		object.KindFor[*networkingv1.Ingress](),
		object.KindFor[*traefikapi.IngressRoute](),
		object.KindFor[*gatewayv1.HTTPRoute](),
		object.KindFor[*gatewayv1.GRPCRoute](),
		object.KindFor[*esapi.ExternalSecret](),
		object.KindFor[*certapi.ManagedCertificate](),
		object.KindFor[*autoscalingv2.HorizontalPodAutoscaler](),
	)
	return namespaced, []object.Kind{
		object.KindFor[*corev1.Node](),
		object.KindFor[*object.NodePool](),
		object.KindFor[*object.Server](),
		object.KindFor[*object.Cluster](),
		object.KindFor[*object.Revision](),
	}
}

// scope is the part of the cluster that a caller's reports cover. It depends only on the request and the caller's
// permissions, so it reveals no object.
type scope struct {
	visible    health.Filter
	namespace  string   // the namespace that the caller asked for; may be ""
	namespaces []string // as in health.Report
	hidden     []string // as in health.Report
}

// newScope returns the scope of a request. It fails if the scope is empty: a report about nothing would be Healthy.
func newScope(r *http.Request, view state.Reader, namespace string) (scope, error) {
	if namespace != "" && validation.IsDNS1123Label(namespace) != nil {
		return scope{}, apierrors.NewBadRequest(fmt.Sprintf("invalid namespace %q", display.Shorten(namespace)))
	}
	s := scope{visible: auth.HealthFilter(r), namespace: namespace}
	namespaced, clusterScoped := subjectKinds()
	var covered []string // "" stands for all namespaces
	if s.listsAny(namespaced, namespace) {
		covered = []string{namespace}
	} else if namespace == "" {
		isHidden := func(n string) bool { return !s.listsAny(namespaced, n) }
		covered = slices.DeleteFunc(namespacesWithBindings(view), isHidden)
	}
	if len(covered) == 0 && (namespace != "" || !s.listsAny(clusterScoped, "")) {
		return scope{}, forbiddenError(auth.CallerOf(r), namespace)
	}
	s.addHidden(namespaced, covered)
	if namespace == "" {
		s.addHidden(clusterScoped, []string{""})
	}
	s.namespaces = slices.DeleteFunc(covered, func(n string) bool { return n == "" })
	slices.Sort(s.hidden)
	return s, nil
}

func (s *scope) shows(ref health.Ref) bool { return s.visible == nil || s.visible(ref) }

// listsAny reports whether the caller may list one of the kinds in a namespace, or in all of them if it is "".
func (s *scope) listsAny(kinds []object.Kind, namespace string) bool {
	return slices.ContainsFunc(kinds, func(k object.Kind) bool {
		return s.shows(health.Ref{Kind: k.Kind, Namespace: namespace})
	})
}

// addHidden records the kinds that the caller may not list in all of the namespaces.
func (s *scope) addHidden(kinds []object.Kind, namespaces []string) {
	for _, kind := range kinds {
		isHiddenIn := func(namespace string) bool { return !s.shows(health.Ref{Kind: kind.Kind, Namespace: namespace}) }
		if len(namespaces) == 0 || slices.ContainsFunc(namespaces, isHiddenIn) {
			s.hidden = append(s.hidden, kind.Resource)
		}
	}
}

// namespacesWithBindings returns the only namespaces in which a user can have more permissions than in all of them.
func namespacesWithBindings(view state.Reader) (namespaces []string) {
	for binding := range state.List[*rbacv1.RoleBinding](view, "") {
		namespaces = append(namespaces, binding.Namespace)
	}
	slices.Sort(namespaces)
	return slices.Compact(namespaces)
}

func forbiddenError(id auth.Identity, namespace string) error {
	const why = "User %q cannot see the health of %s: it requires permission to list workloads, as the role view gives"
	if namespace == "" {
		return respond.ForbiddenWithCause(cause.MissingNamespacePermission, fmt.Sprintf(why, id.Name, "any namespace"))
	}
	return respond.ForbiddenWithCause(cause.MissingNamespacePermission,
		fmt.Sprintf(why, id.Name, "namespace "+namespace))
}

// checkNamespace returns a 404 if a namespace does not exist, so that a misspelled name is not Healthy. Only callers
// who may get the Namespace are told.
func checkNamespace(authz *auth.RequestAuthz, view state.Reader, name string) error {
	kind := object.KindFor[*corev1.Namespace]()
	if name == "" || name == corev1.NamespaceDefault || !authz.Allows(auth.AccessToGet(kind, "", name)) {
		return nil
	}
	if _, ok := state.Get[*corev1.Namespace](view, state.Key{Name: name}); !ok {
		return apierrors.NewNotFound(corev1.Resource(kind.Resource), name)
	}
	return nil
}

// report returns the health of the scope.
func (s *scope) report(checks *health.Checks) health.Report {
	var report health.Report
	if s.namespace == "" {
		report = checks.Report(s.visible)
	} else {
		report = s.namespaceReport(checks)
	}
	report.Namespaces, report.Hidden = s.namespaces, s.hidden
	if !s.shows(health.Ref{Kind: kindCluster}) {
		report.Cluster = ""
	}
	return report
}

// namespaceReport returns the findings that affect the scope's namespace. Their cause may be a node.
func (s *scope) namespaceReport(checks *health.Checks) health.Report {
	isInside := func(ref health.Ref) bool { return ref.Namespace == s.namespace }
	report := checks.ReportWithSilenced(func(ref health.Ref) bool { return isInside(ref) && s.shows(ref) })
	if report.State == health.Healthy {
		return report
	}
	wider := checks.ReportWithSilenced(func(ref health.Ref) bool {
		return (isInside(ref) || ref.Namespace == "") && s.shows(ref)
	})
	report.Findings = slices.DeleteFunc(wider.Findings, func(f health.Finding) bool {
		return !slices.ContainsFunc(f.Affected, isInside)
	})
	summarize(&report)
	return report
}
