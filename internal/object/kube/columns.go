package kube

import (
	admissionv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	nodev1 "k8s.io/api/node/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// printers holds the columns of each kind. Kubernetes' own printers would add over 200 packages to the binary: every
// version of every API group, with its client. A test compares our titles and cells with Kubernetes' own.
var printers = map[schema.GroupVersionKind]printer{
	kindOf[*corev1.Namespace](): newPrinter(func(n *corev1.Namespace) []any {
		return []any{n.Name, string(n.Status.Phase), age(n.CreationTimestamp)}
	}, nameColumn, stringColumn("Status", "Active or Terminating."), ageColumn),

	kindOf[*admissionv1.MutatingWebhookConfiguration]():   mutatingWebhooksPrinter,
	kindOf[*admissionv1.ValidatingWebhookConfiguration](): validatingWebhooksPrinter,
	kindOf[*object.Definition]():                          definitionPrinter,

	kindOf[*admissionv1.ValidatingAdmissionPolicy]():        policyPrinter,
	kindOf[*admissionv1.ValidatingAdmissionPolicyBinding](): policyBindingPrinter,

	kindOf[*corev1.ConfigMap](): newPrinter(func(c *corev1.ConfigMap) []any {
		return []any{c.Name, int64(len(c.Data) + len(c.BinaryData)), age(c.CreationTimestamp)}
	}, nameColumn, stringColumn("Data", "The number of keys."), ageColumn),

	kindOf[*corev1.Secret](): newPrinter(func(s *corev1.Secret) []any {
		return []any{s.Name, string(s.Type), int64(len(s.Data)), age(s.CreationTimestamp)}
	}, nameColumn,
		stringColumn("Type", "The type of the Secret."),
		stringColumn("Data", "The number of keys."),
		ageColumn),

	kindOf[*corev1.ServiceAccount](): accountPrinter,
	kindOf[*corev1.PodTemplate]():    podTemplatePrinter,
	kindOf[*endpoints]():             endpointsPrinter,

	kindOf[*corev1.Service](): newPrinter(serviceCells,
		nameColumn,
		stringColumn("Type", "How the Service is exposed."),
		stringColumn("Cluster-IP", "Its address in the cluster."),
		stringColumn("External-IP", "Its external addresses."),
		stringColumn("Port(s)", "Its ports and node ports."),
		ageColumn,
		wide(stringColumn("Selector", "The labels of the Pods it routes to."))),

	kindOf[*discoveryv1.EndpointSlice](): newPrinter(endpointSliceCells,
		nameColumn,
		stringColumn("AddressType", "The type of its addresses."),
		stringColumn("Ports", "The ports of each endpoint."),
		stringColumn("Endpoints", "The first few endpoint addresses."),
		ageColumn),

	kindOf[*networkingv1.NetworkPolicy](): newPrinter(func(p *networkingv1.NetworkPolicy) []any {
		return []any{p.Name, metav1.FormatLabelSelector(&p.Spec.PodSelector), age(p.CreationTimestamp)}
	}, nameColumn, stringColumn("Pod-Selector", "The labels of the Pods it applies to."), ageColumn),

	kindOf[*networkingv1.IngressClass](): newPrinter(ingressClassCells,
		nameColumn,
		stringColumn("Controller", "The controller that serves its Ingresses."),
		stringColumn("Parameters", "The object that configures the controller."),
		ageColumn),

	kindOf[*networkingv1.Ingress](): newPrinter(ingressCells,
		nameColumn,
		stringColumn("Class", "Its IngressClass."),
		stringColumn("Hosts", "The hosts that it serves."),
		stringColumn("Address", "Its external addresses."),
		stringColumn("Ports", "The ports that it is served on."),
		ageColumn),

	kindOf[*gatewayv1.GatewayClass](): newPrinter(gatewayClassCells,
		nameColumn,
		stringColumn("Controller", "The controller that its manifest specifies."),
		stringColumn("Accepted", "Whether its Gateways are served."),
		ageColumn,
		wide(stringColumn("Description", "The description of the class."))),

	kindOf[*gatewayv1.Gateway](): newPrinter(gatewayCells,
		nameColumn,
		stringColumn("Class", "Its GatewayClass."),
		stringColumn("Address", "Its external addresses."),
		stringColumn("Programmed", "Whether the routers are configured to serve it."),
		ageColumn),

	kindOf[*gatewayv1.HTTPRoute](): newPrinter(routeCells[*gatewayv1.HTTPRoute],
		nameColumn, hostnamesColumn, ageColumn),
	kindOf[*gatewayv1.GRPCRoute](): newPrinter(routeCells[*gatewayv1.GRPCRoute],
		nameColumn, hostnamesColumn, ageColumn),

	kindOf[*policyv1.PodDisruptionBudget](): newPrinter(func(b *policyv1.PodDisruptionBudget) []any {
		return []any{
			b.Name,
			orNA(b.Spec.MinAvailable),
			orNA(b.Spec.MaxUnavailable),
			int64(b.Status.DisruptionsAllowed),
			age(b.CreationTimestamp),
		}
	}, nameColumn,
		stringColumn("Min Available", "How many of its Pods must be Ready."),
		stringColumn("Max Unavailable", "How many of its Pods may be unavailable."),
		integerColumn("Allowed Disruptions", "How many of its Pods may be evicted now."),
		ageColumn),

	kindOf[*corev1.Node](): newPrinter(nodeCells,
		nameColumn,
		stringColumn("Status", "Whether it is Ready and schedulable."),
		stringColumn("Roles", "The roles in its labels."),
		ageColumn,
		stringColumn("Version", "The version of its agent."),
		wide(stringColumn("Internal-IP", "Its address in the cluster's network.")),
		wide(stringColumn("External-IP", "Its external address.")),
		wide(stringColumn("OS-Image", "Its operating system.")),
		wide(stringColumn("Kernel-Version", "Its kernel, and the processor's architecture.")),
		wide(stringColumn("Container-Runtime", "Its container engine."))),

	kindOf[*corev1.Event](): newPrinter(eventCells,
		stringColumn("Last Seen", "Time since it last occurred."),
		stringColumn("Type", "Normal or Warning."),
		stringColumn("Reason", "A short, machine-readable reason."),
		stringColumn("Object", "The object that the event is about."),
		wide(stringColumn("Subobject", "The part of the object that the event is about.")),
		wide(stringColumn("Source", "The component that reported it.")),
		stringColumn("Message", "What happened."),
		wide(stringColumn("First Seen", "Time since it first occurred.")),
		wide(stringColumn("Count", "The number of times it has occurred.")),
		wide(nameColumnWith("The event's own name."))),

	kindOf[*corev1.Pod](): newPrinter(podCells,
		nameColumn,
		stringColumn("Ready", "Ready containers, out of the total."),
		stringColumn("Status", "The aggregate status of its containers."),
		stringColumn("Restarts", "The number of container restarts, and the time since the last one."),
		ageColumn,
		wide(stringColumn("IP", "Its address.")),
		wide(stringColumn("Node", "The node that it runs on.")),
		wide(stringColumn("Nominated Node", "The node on which Pods are being preempted for it.")),
		wide(stringColumn("Readiness Gates", "Readiness gates that are met, out of the total."))),

	kindOf[*appsv1.ReplicaSet](): newPrinter(replicaSetCells,
		nameColumn,
		integerColumn("Desired", "The desired number of Pods."),
		integerColumn("Current", "The current number of Pods."),
		integerColumn("Ready", "The number of ready Pods."),
		ageColumn, containersColumn, imagesColumn, selectorColumn),

	kindOf[*appsv1.Deployment](): newPrinter(deploymentCells,
		nameColumn,
		stringColumn("Ready", "Ready Pods, out of the desired number."),
		stringColumn("Up-to-date", "Pods of the newest template."),
		stringColumn("Available", "Pods that have been ready for long enough."),
		ageColumn, containersColumn, imagesColumn, selectorColumn),

	kindOf[*appsv1.StatefulSet](): newPrinter(statefulSetCells,
		nameColumn,
		stringColumn("Ready", "Ready Pods, out of the desired number."),
		ageColumn, containersColumn, imagesColumn),

	kindOf[*appsv1.ControllerRevision](): newPrinter(controllerRevisionCells,
		nameColumn,
		stringColumn("Controller", "The workload whose template it stores."),
		stringColumn("Revision", "The revision number, which increases with each template change."),
		ageColumn),

	kindOf[*appsv1.DaemonSet]():                      daemonSetPrinter,
	kindOf[*corev1.ReplicationController]():          replicationControllerPrinter,
	kindOf[*batchv1.Job]():                           jobPrinter,
	kindOf[*batchv1.CronJob]():                       cronJobPrinter,
	kindOf[*autoscalingv2.HorizontalPodAutoscaler](): autoscalerPrinter,
	kindOf[*schedulingv1.PriorityClass]():            priorityClassPrinter,
	kindOf[*nodev1.RuntimeClass]():                   runtimeClassPrinter,
	kindOf[*corev1.ResourceQuota]():                  quotaPrinter,
	kindOf[*corev1.LimitRange]():                     limitRangePrinter,

	kindOf[*rbacv1.Role]():               rolePrinter,
	kindOf[*rbacv1.ClusterRole]():        rolePrinter,
	kindOf[*rbacv1.RoleBinding]():        roleBindingPrinter,
	kindOf[*rbacv1.ClusterRoleBinding](): clusterRoleBindingPrinter,

	kindOf[*storagev1.StorageClass](): newPrinter(storageClassCells,
		nameColumn,
		stringColumn("Provisioner", "The provisioner of its volumes."),
		stringColumn("ReclaimPolicy", "What happens to a volume when its claim is deleted."),
		stringColumn("VolumeBindingMode", "Whether a claim waits for the first Pod that uses it."),
		stringColumn("AllowVolumeExpansion", "Whether its volumes can grow."),
		ageColumn),

	kindOf[*corev1.PersistentVolume](): newPrinter(volumeCells,
		nameColumn,
		stringColumn("Capacity", "Its size."),
		stringColumn("Access Modes", "How it can be mounted."),
		stringColumn("Reclaim Policy", "What happens to it when its claim is deleted."),
		stringColumn("Status", "Available, Bound or Released."),
		stringColumn("Claim", "The claim that it belongs to, or belonged to."),
		stringColumn("StorageClass", "Its StorageClass."),
		stringColumn("VolumeAttributesClass", "Not used."),
		stringColumn("Reason", "Why it is in this state."),
		ageColumn,
		wide(stringColumn("VolumeMode", "Filesystem or Block."))),

	kindOf[*corev1.PersistentVolumeClaim](): newPrinter(claimCells,
		nameColumn,
		stringColumn("Status", "Pending, or Bound to a volume."),
		stringColumn("Volume", "The volume that it is bound to."),
		stringColumn("Capacity", "The volume's size."),
		stringColumn("Access Modes", "How the volume can be mounted."),
		stringColumn("StorageClass", "Its StorageClass."),
		stringColumn("VolumeAttributesClass", "Not used."),
		ageColumn,
		wide(stringColumn("VolumeMode", "Filesystem or Block."))),

	kindOf[*object.Revision](): newPrinter(revisionCells,
		nameColumnWith("The abbreviated commit hash."),
		stringColumn("Phase", "Rejected, Held, Active, Converged, Failed or Superseded."),
		stringColumn("Author", "Who wrote the commit."),
		stringColumn("Subject", "The first line of the commit's message."),
		integerColumn("Created", "Objects the commit created."),
		integerColumn("Changed", "Objects the commit changed."),
		integerColumn("Deleted", "Objects the commit deleted."),
		stringColumn("Age", "Time since the cluster read the commit."),
		wide(integerColumn("Problems", "The number of problems, or of pending deletions for a held commit.")),
		wide(stringColumn("Converged after", "Time from activation to convergence; <none> if it never converged.")),
		wide(stringColumn("Branch", "The branch that the commit was read from.")),
		wide(stringColumn("Message", "Why it has not converged; for a rejected commit, the first problem."))),

	kindOf[*object.Source](): newPrinter(sourceCells,
		nameColumnWith("The object: resource and name."),
		stringColumn("Path", "The file that declared the object in the commit that last changed it."),
		integerColumn("Line", "The line at which the declaration begins."),
		stringColumn("Commit", "The commit that last changed it."),
		stringColumn("Author", "Who wrote that commit."),
		stringColumn("Age", "Time since the object was first declared."),
		wide(stringColumn("Now", "The file and line where the object is currently declared."))),

	kindOf[*object.Inventory]():  inventoryPrinter,
	kindOf[*object.Backup]():     backupPrinter,
	kindOf[*object.VolumeTask](): volumeTaskPrinter,
	kindOf[*object.NodePool]():   nodePoolPrinter,
	kindOf[*object.Machine]():    machinePrinter,

	kindOf[*object.Cluster](): newPrinter(func(c *object.Cluster) []any {
		return []any{c.Name, c.Spec.PodCIDR, c.Spec.ServiceCIDR, age(c.CreationTimestamp)}
	},
		nameColumnWith("The cluster's id."),
		stringColumn("Pod CIDR", "The address range for Pods."),
		stringColumn("Service CIDR", "The address range for Services."),
		stringColumn("Age", "Time since it was first declared.")),

	kindOf[*object.Server](): newPrinter(func(s *object.Server) []any {
		return []any{s.Name, s.Spec.Address, s.Role(), s.Spec.Version, age(s.CreationTimestamp)}
	},
		nameColumnWith("The server's name in the Raft cluster."),
		stringColumn("Address", "The address at which agents and Pods reach it."),
		stringColumn("Role", "Voter, NonVoter, or Pending until it is a member."),
		stringColumn("Version", "Its version of Mainstay."),
		stringColumn("Age", "Time since it joined the cluster.")),
}

func kindOf[T object.Object]() schema.GroupVersionKind { return object.KindFor[T]().GroupVersionKind }
