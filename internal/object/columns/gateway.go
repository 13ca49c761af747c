package columns

import (
	"cmp"
	"strings"

	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

func gatewayClassRow(r *row, c *gatewayv1.GatewayClass) {
	accepted := conditionCell(c.Status.Conditions, string(gatewayv1.GatewayClassConditionStatusAccepted))
	r.name()
	r.text("Controller", "The controller that its manifest specifies.", string(c.Spec.ControllerName))
	r.text("Accepted", "Whether its Gateways are served.", accepted)
	r.age()
	r.text("Description", "The description of the class.", ptr.Deref(c.Spec.Description, "")).wide()
}

func gatewayRow(r *row, gw *gatewayv1.Gateway) {
	var addresses []string
	for _, address := range gw.Status.Addresses {
		addresses = append(addresses, address.Value)
	}
	programmed := conditionCell(gw.Status.Conditions, string(gatewayv1.GatewayConditionProgrammed))
	r.name()
	r.text("Class", "Its GatewayClass.", string(gw.Spec.GatewayClassName))
	r.text("Address", "Its external addresses.", strings.Join(addresses, ","))
	r.text("Programmed", "Whether the routers are configured to serve it.", programmed)
	r.age()
}

// conditionCell returns the status of a condition, "Unknown" if there is none.
func conditionCell(all []metav1.Condition, kind string) string {
	if c := apimeta.FindStatusCondition(all, kind); c != nil {
		return string(c.Status)
	}
	return string(metav1.ConditionUnknown)
}

func routeRow[T object.Object](r *row, obj T) {
	route, _ := traffic.RouteOf(obj)
	var names []string
	for _, name := range route.Hostnames {
		names = append(names, string(name))
	}
	r.name()
	r.text("Hostnames", "The hosts that it serves.", cmp.Or(strings.Join(names, ","), "*"))
	r.age()
}
