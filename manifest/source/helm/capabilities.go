package helm

import (
	"slices"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// KubeVersion is what charts see as .Capabilities.KubeVersion. It omits Mainstay's version, which would restart Pods.
const KubeVersion = "v" + object.KubernetesMajor + "." + object.KubernetesMinor + ".0"

// kindsWithoutDefinitions has the kinds of operators that Mainstay accepts, by API version.
var kindsWithoutDefinitions = map[string]string{
	"monitoring.coreos.com/v1": "ServiceMonitor PodMonitor PrometheusRule",
	"cert-manager.io/v1":       "Certificate Issuer ClusterIssuer",
	"traefik.io/v1alpha1":      "IngressRoute Middleware",
}

// ServedAPIVersions returns the versions and kinds that every cluster has. The result must not be modified.
func ServedAPIVersions() []string { return apiVersions() }

// apiVersions returns what charts see as .Capabilities.APIVersions.
var apiVersions = sync.OnceValue(func() (all []string) {
	for _, kind := range object.Kinds() {
		version := kind.GroupVersion().String()
		all = append(all, version, version+"/"+kind.Kind)
	}
	for version, kinds := range kindsWithoutDefinitions {
		for kind := range strings.FieldsSeq(kinds) {
			all = append(all, version, version+"/"+kind)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
})
