package decode

import (
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// VerticalPodAutoscalers are built in, but a repository may also declare their CustomResourceDefinition. In such a
// repository, an autoscaler that Mainstay cannot act on is a custom resource, and its problems are only notes.

// otherVerticalFields are fields of VerticalPodAutoscalers that Mainstay's types lack.
var otherVerticalFields = strings.Fields(`memoryAggregationIntervalCount memoryAggregationIntervalSeconds startupBoost`)

func isVerticalAutoscaler(gvk schema.GroupVersionKind) bool {
	return gvk == object.KindFor[*object.VerticalPodAutoscaler]().GroupVersionKind
}

// decodeVerticalAutoscaler reads v and returns true if it is a VerticalPodAutoscaler.
func (d *Decoder) decodeVerticalAutoscaler(v *yamltree.Value) bool {
	version, kind := yamltree.StringOf(v.Get("apiVersion")), yamltree.StringOf(v.Get("kind"))
	if !isVerticalAutoscaler(schema.FromAPIVersionAndKind(version, kind)) {
		return false
	}
	d.declareBuiltInOrCustom(v, v)
	return true
}

// AsCustom returns the declaration of a built-in object as a custom resource, or nil if it cannot be one.
func (d *Declaration) AsCustom() *Declaration { return d.asCustom }
