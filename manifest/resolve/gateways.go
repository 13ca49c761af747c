package resolve

import (
	"slices"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// markPrivateGateways keeps routers from serving the Gateways whose class has parameters, because these may give them
// internal addresses. A class counts even if it is skipped.
func markPrivateGateways(c *manifest.Compilation, omitted []Omitted) {
	var classes []string
	add := func(d *decode.Declaration) {
		if class, ok := d.Object.(*gatewayv1.GatewayClass); ok && class.Spec.ParametersRef != nil {
			classes = append(classes, class.Name)
		}
	}
	for _, d := range c.All {
		add(d.Declaration)
	}
	for _, o := range omitted {
		if o.Declaration != nil {
			add(o.Declaration)
		}
	}
	private := &gatewayv1.Gateway{}
	private.Annotations = map[string]string{gateway.PublicAnnotation: "false"}
	for i, d := range c.All {
		gw, ok := d.Object.(*gatewayv1.Gateway)
		if !ok || !slices.Contains(classes, string(gw.Spec.GatewayClassName)) {
			continue
		}
		if _, isDecided := gw.Annotations[gateway.PublicAnnotation]; !isDecided {
			const text = "the parametersRef of GatewayClass %s is not read, and may make this Gateway internal: %s"
			c.Note(d.FieldProblem(object.CodeNotPublic, "spec.gatewayClassName", text,
				display.Shorten(string(gw.Spec.GatewayClassName)), gateway.NotServed))
			c.All[i].Declaration = d.WithMetadataOf(private)
		}
	}
}
