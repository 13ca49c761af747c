package columns

import (
	admissionv1 "k8s.io/api/admissionregistration/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// printers holds the columns of each kind. Kubernetes' own printers would add over 200 packages to the binary: every
// version of every API group, with its client. A test compares our titles and cells with Kubernetes' own.
var printers = []printer{
	printerOf(namespaceRow),
	printerOf(nodeRow),
	printerOf(configMapRow),
	printerOf(secretRow),
	printerOf(serviceRow),
	printerOf(podRow),
	printerOf(eventRow),
	printerOf(replicaSetRow),
	printerOf(deploymentRow),
	printerOf(endpointSliceRow),
	printerOf(endpointsRow),
	printerOf(podTemplateRow),
	printerOf(networkPolicyRow),
	printerOf(ingressClassRow),
	printerOf(ingressRow),
	printerOf(gatewayClassRow),
	printerOf(gatewayRow),
	printerOf(routeRow[*gatewayv1.HTTPRoute]),
	printerOf(routeRow[*gatewayv1.GRPCRoute]),
	printerOf(budgetRow),
	printerOf(storageClassRow),
	printerOf(volumeRow),
	printerOf(claimRow),
	printerOf(statefulSetRow),
	printerOf(controllerRevisionRow),
	printerOf(daemonSetRow),
	printerOf(replicationControllerRow),
	printerOf(jobRow),
	printerOf(cronJobRow),
	printerOf(autoscalerRow),
	printerOf(priorityClassRow),
	printerOf(runtimeClassRow),
	printerOf(quotaRow),
	printerOf(limitRangeRow),
	printerOf(roleRow[*rbacv1.Role]),
	printerOf(roleRow[*rbacv1.ClusterRole]),
	printerOf(func(r *row, b *rbacv1.RoleBinding) { bindingRow(r, b.RoleRef, b.Subjects) }),
	printerOf(func(r *row, b *rbacv1.ClusterRoleBinding) { bindingRow(r, b.RoleRef, b.Subjects) }),
	printerOf(func(r *row, c *admissionv1.MutatingWebhookConfiguration) { webhooksRow(r, len(c.Webhooks)) }),
	printerOf(func(r *row, c *admissionv1.ValidatingWebhookConfiguration) { webhooksRow(r, len(c.Webhooks)) }),
	printerOf(policyRow),
	printerOf(policyBindingRow),
	printerOf(definitionRow),
	printerOf(revisionRow),
	printerOf(sourceRow),
	printerOf(clusterRow),
	printerOf(serverRow),
	printerOf(inventoryRow),
	printerOf(backupRow),
	printerOf(volumeTaskRow),
	printerOf(imageBuildRow),
	printerOf(buildRow),
	printerOf(nodePoolRow),
	printerOf(machineRow),
}

// printer fills the rows of one kind.
type printer struct {
	kind schema.GroupVersionKind
	fill func(*row)
}

func printerOf[T object.Object](fill func(*row, T)) printer {
	return printer{object.KindFor[T]().GroupVersionKind, func(r *row) { fill(r, r.obj.(T)) }}
}

// printerFor returns the function that fills the rows of a kind.
func printerFor(k object.Kind) func(*row) {
	if k.Addon != nil {
		return func(r *row) { addonRow(r, k.Addon) }
	}
	for _, p := range printers {
		if p.kind == k.GroupVersionKind {
			return p.fill
		}
	}
	return customPrinter(k)
}
