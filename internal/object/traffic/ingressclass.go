package traffic

import (
	"regexp"
	"strconv"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
)

// IngressRouter is the controller of the IngressClasses that Mainstay's own routers serve.
const IngressRouter = "mainstay.dev/router"

// DefaultIngressClass always exists. Its controller is IngressRouter.
const DefaultIngressClass = "mainstay"

// privateIngressClass matches the names of classes that are meant for a private network. Routers listen on all
// addresses of the nodes, so they serve such a class only if Git declares it.
var privateIngressClass = regexp.MustCompile(`internal|private|intranet|vpn|tailscale`)

// BuiltInIngressClass returns the class that every cluster has.
func BuiltInIngressClass() *networkingv1.IngressClass {
	return &networkingv1.IngressClass{
		ObjectMeta: metav1.ObjectMeta{Name: DefaultIngressClass},
		Spec:       networkingv1.IngressClassSpec{Controller: IngressRouter},
	}
}

// IsDefaultIngressClass reports whether c is the default class, which Ingresses get if they name no class.
func IsDefaultIngressClass(c *networkingv1.IngressClass) bool {
	return c.Annotations[networkingv1.AnnotationIsDefaultIngressClass] == "true"
}

// SetDefaultIngressClass sets whether c is the default class.
func SetDefaultIngressClass(c *networkingv1.IngressClass, isDefault bool) {
	metav1.SetMetaDataAnnotation(&c.ObjectMeta, networkingv1.AnnotationIsDefaultIngressClass,
		strconv.FormatBool(isDefault))
}

// IngressClassAnnotation is how Ingresses named their class before Kubernetes 1.18. Many still do.
const IngressClassAnnotation = "kubernetes.io/ingress.class"

// IngressClass returns the class that an Ingress names, or "" for the default class. field is the path of the spec
// field or annotation that holds the class.
func IngressClass(ing *networkingv1.Ingress) (class, field string) {
	if ing.Spec.IngressClassName == nil && ing.Annotations[IngressClassAnnotation] != "" {
		return ing.Annotations[IngressClassAnnotation], "metadata.annotations[" + IngressClassAnnotation + "]"
	}
	return ptr.Deref(ing.Spec.IngressClassName, ""), "spec.ingressClassName"
}

// IngressController returns the controller of the named class. An empty name means the default class. declared lists
// the IngressClasses that exist. For an undeclared class it returns IngressRouter, or "" if the class name suggests an
// internal Ingress.
func IngressController(name string, declared []*networkingv1.IngressClass) string {
	for _, class := range declared {
		if class.Name == name || name == "" && class.Name != DefaultIngressClass && IsDefaultIngressClass(class) {
			return class.Spec.Controller
		}
	}
	if privateIngressClass.MatchString(name) {
		return ""
	}
	return IngressRouter
}

// IngressRouteClass returns the class that an IngressRoute names.
func IngressRouteClass(r *traefikapi.IngressRoute) (class, field string) {
	if class := r.Annotations[IngressClassAnnotation]; class != "" && r.Spec.IngressClassName == "" {
		return class, "metadata.annotations[" + IngressClassAnnotation + "]"
	}
	return r.Spec.IngressClassName, "spec.ingressClassName"
}
