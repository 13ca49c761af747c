package kube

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

var hostnamesColumn = stringColumn("Hostnames", "The hosts that it serves.")

func gatewayClassCells(c *gatewayv1.GatewayClass) []any {
	accepted := conditionCell(c.Status.Conditions, string(gatewayv1.GatewayClassConditionStatusAccepted))
	return []any{
		c.Name,
		string(c.Spec.ControllerName),
		accepted,
		age(c.CreationTimestamp),
		ptr.Deref(c.Spec.Description, ""),
	}
}

func gatewayCells(gw *gatewayv1.Gateway) []any {
	var addresses []string
	for _, address := range gw.Status.Addresses {
		addresses = append(addresses, address.Value)
	}
	return []any{
		gw.Name,
		string(gw.Spec.GatewayClassName),
		strings.Join(addresses, ","),
		conditionCell(gw.Status.Conditions, string(gatewayv1.GatewayConditionProgrammed)),
		age(gw.CreationTimestamp),
	}
}

// conditionCell returns the status of a condition, "Unknown" if there is none.
func conditionCell(all []metav1.Condition, kind string) string {
	if c := apimeta.FindStatusCondition(all, kind); c != nil {
		return string(c.Status)
	}
	return string(metav1.ConditionUnknown)
}

func routeCells[T object.Object](obj T) []any {
	route, _ := traffic.RouteOf(obj)
	var names []string
	for _, name := range route.Hostnames {
		names = append(names, string(name))
	}
	return []any{obj.GetName(), cmp.Or(strings.Join(names, ","), "*"), age(obj.GetCreationTimestamp())}
}
