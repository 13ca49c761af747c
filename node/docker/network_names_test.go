package docker

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// servicesOf returns a Service web for each line of the form "NAMESPACE NETWORK NAME…".
func servicesOf(lines ...string) map[types.NamespacedName]*corev1.Service {
	services := map[types.NamespacedName]*corev1.Service{}
	for _, line := range lines {
		words := strings.Fields(line)
		names := dockeropts.ServiceNames{Networks: []dockeropts.NetworkNames{{Network: words[1], Names: words[2:]}}}
		svc := &corev1.Service{}
		svc.Namespace, svc.Name = words[0], "web"
		svc.Annotations = map[string]string{dockeropts.NamesAnnotation: names.String()}
		svc.Spec.Selector = map[string]string{object.ComposeServiceLabel: "web"}
		services[types.NamespacedName{Namespace: svc.Namespace, Name: svc.Name}] = svc
	}
	return services
}

func TestPredecessorIsTheRemovedServiceWithTheSameNames(t *testing.T) {
	const fresh = "store site web front"
	for name, tc := range map[string]struct {
		removed, kept []string
		want          string
	}{
		"renamed":         {removed: []string{"shop site front"}, want: "shop/web"},
		"the most names":  {removed: []string{"blog site web", "shop site web front"}, want: "shop/web"},
		"another network": {removed: []string{"shop other web front"}},
		"still declared":  {kept: []string{"shop site web front"}},
	} {
		t.Run(name, func(t *testing.T) {
			var names serviceNames
			names.SetServices(servicesOf(append(tc.removed, tc.kept...)...))
			names.SetServices(servicesOf(append(tc.kept, fresh)...))
			if got, _ := names.predecessorOf("store/web"); got != tc.want {
				t.Errorf("predecessor = %q, want %q", got, tc.want)
			}
		})
	}
}
