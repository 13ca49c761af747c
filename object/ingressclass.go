package object

import (
	"slices"
	"strconv"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// IngressRouter is the controller of the IngressClasses that Mainstay's own routers serve.
const IngressRouter = "mainstay.dev/router"

// DefaultIngressClass always exists. Its controller is IngressRouter.
const DefaultIngressClass = "mainstay"

// knownIngressClasses lists the classes that most existing manifests name. IngressRouter serves them unless Git
// declares them.
var knownIngressClasses = []string{"nginx", "traefik"}

// BuiltInIngressClass returns the class that every cluster has.
func BuiltInIngressClass() *networkingv1.IngressClass {
	return &networkingv1.IngressClass{
		ObjectMeta: metav1.ObjectMeta{Name: DefaultIngressClass},
		Spec:       networkingv1.IngressClassSpec{Controller: IngressRouter},
	}
}

// IsDefaultIngressClass reports whether Ingresses that name no class get this one.
func IsDefaultIngressClass(c *networkingv1.IngressClass) bool {
	return c.Annotations[networkingv1.AnnotationIsDefaultIngressClass] == "true"
}

// SetDefaultIngressClass sets whether Ingresses that name no class get this one.
func SetDefaultIngressClass(c *networkingv1.IngressClass, isDefault bool) {
	metav1.SetMetaDataAnnotation(&c.ObjectMeta, networkingv1.AnnotationIsDefaultIngressClass,
		strconv.FormatBool(isDefault))
}

// IngressClassAnnotation is how Ingresses named their class before Kubernetes 1.18. Many still do.
const IngressClassAnnotation = "kubernetes.io/ingress.class"

// IngressClass returns the class that an Ingress names, or "" for the default, and the path of the field that names it.
func IngressClass(ing *networkingv1.Ingress) (class, field string) {
	if ing.Spec.IngressClassName == nil && ing.Annotations[IngressClassAnnotation] != "" {
		return ing.Annotations[IngressClassAnnotation], "metadata.annotations[" + IngressClassAnnotation + "]"
	}
	return ptr.Deref(ing.Spec.IngressClassName, ""), "spec.ingressClassName"
}

// IngressController returns the controller of the named class, or "" if there is no such class. An empty name means the
// default class. declared lists the IngressClasses that exist.
func IngressController(name string, declared []*networkingv1.IngressClass) string {
	for _, class := range declared {
		if class.Name == name || name == "" && class.Name != DefaultIngressClass && IsDefaultIngressClass(class) {
			return class.Spec.Controller
		}
	}
	if name == "" || name == DefaultIngressClass || slices.Contains(knownIngressClasses, name) {
		return IngressRouter
	}
	return ""
}
