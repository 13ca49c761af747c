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

	"github.com/mainstay-cluster/mainstay/object"
)

// printers holds the columns of each kind. They are defined here because Kubernetes' own printers import all its kinds
// and their clients, which would double the size of the program. A test compares titles and cells with Kubernetes'.
var printers = map[schema.GroupKind]printer{
	kind[*corev1.Namespace](): columns(func(n *corev1.Namespace) []any {
		return []any{n.Name, string(n.Status.Phase), age(n.CreationTimestamp)}
	}, nameColumn, text("Status", "Active, or Terminating while it is emptied."), ageColumn),

	kind[*admissionv1.MutatingWebhookConfiguration]():   mutatingWebhooksPrinter,
	kind[*admissionv1.ValidatingWebhookConfiguration](): validatingWebhooksPrinter,
	kind[*object.Definition]():                          definitionPrinter,

	kind[*corev1.ConfigMap](): columns(func(c *corev1.ConfigMap) []any {
		return []any{c.Name, int64(len(c.Data) + len(c.BinaryData)), age(c.CreationTimestamp)}
	}, nameColumn, text("Data", "How many keys it has."), ageColumn),

	kind[*corev1.Secret](): columns(func(s *corev1.Secret) []any {
		return []any{s.Name, string(s.Type), int64(len(s.Data)), age(s.CreationTimestamp)}
	}, nameColumn, text("Type", "What it is for."), text("Data", "How many keys it has."), ageColumn),

	kind[*corev1.ServiceAccount](): accountPrinter,

	kind[*corev1.Service](): columns(serviceCells,
		nameColumn,
		text("Type", "How far it can be reached."),
		text("Cluster-IP", "Its address in the cluster."),
		text("External-IP", "Addresses outside of the cluster that lead to it."),
		text("Port(s)", "Its ports, and those of nodes that lead to them."),
		ageColumn,
		wide(text("Selector", "The labels of the Pods it leads to."))),

	kind[*discoveryv1.EndpointSlice](): columns(endpointSliceCells,
		nameColumn,
		text("AddressType", "What kind of addresses it has."),
		text("Ports", "The ports of each endpoint."),
		text("Endpoints", "The first addresses."),
		ageColumn),

	kind[*networkingv1.NetworkPolicy](): columns(func(p *networkingv1.NetworkPolicy) []any {
		return []any{p.Name, metav1.FormatLabelSelector(&p.Spec.PodSelector), age(p.CreationTimestamp)}
	}, nameColumn, text("Pod-Selector", "The labels of the Pods it applies to."), ageColumn),

	kind[*networkingv1.IngressClass](): columns(ingressClassCells,
		nameColumn,
		text("Controller", "What serves its Ingresses."),
		text("Parameters", "What the controller is to read."),
		ageColumn),

	kind[*networkingv1.Ingress](): columns(ingressCells,
		nameColumn,
		text("Class", "The IngressClass that it names."),
		text("Hosts", "The names that it answers to."),
		text("Address", "Where requests from outside arrive."),
		text("Ports", "On which ports of these addresses."),
		ageColumn),

	kind[*gatewayv1.GatewayClass](): columns(gatewayClassCells,
		nameColumn,
		text("Controller", "What its manifest is written for."),
		text("Accepted", "Whether its Gateways are served."),
		ageColumn,
		wide(text("Description", "What it is for."))),

	kind[*gatewayv1.Gateway](): columns(gatewayCells,
		nameColumn,
		text("Class", "The GatewayClass that it names."),
		text("Address", "Where requests from outside arrive."),
		text("Programmed", "Whether nodes serve it."),
		ageColumn),

	kind[*gatewayv1.HTTPRoute](): columns(routeCells[*gatewayv1.HTTPRoute], nameColumn, hostnamesColumn, ageColumn),
	kind[*gatewayv1.GRPCRoute](): columns(routeCells[*gatewayv1.GRPCRoute], nameColumn, hostnamesColumn, ageColumn),

	kind[*policyv1.PodDisruptionBudget](): columns(func(b *policyv1.PodDisruptionBudget) []any {
		return []any{
			b.Name,
			orNA(b.Spec.MinAvailable),
			orNA(b.Spec.MaxUnavailable),
			int64(b.Status.DisruptionsAllowed),
			age(b.CreationTimestamp),
		}
	}, nameColumn,
		text("Min Available", "How many of its Pods must be Ready."),
		text("Max Unavailable", "How many of its Pods need not be."),
		number("Allowed Disruptions", "How many of its Pods may be evicted now."),
		ageColumn),

	kind[*corev1.Node](): columns(nodeCells,
		nameColumn,
		text("Status", "Whether it can run Pods and takes new ones."),
		text("Roles", "What its labels say it is for."),
		ageColumn,
		text("Version", "The version of its agent."),
		wide(text("Internal-IP", "Its address in the cluster's network.")),
		wide(text("External-IP", "Its address outside of it.")),
		wide(text("OS-Image", "Its operating system.")),
		wide(text("Kernel-Version", "Its kernel, and the processor's architecture.")),
		wide(text("Container-Runtime", "Its container engine."))),

	kind[*corev1.Event](): columns(eventCells,
		text("Last Seen", "Time since it happened last."),
		text("Type", "Normal or Warning."),
		text("Reason", "What happened, in a word."),
		text("Object", "What it happened to."),
		wide(text("Subobject", "The part of the object it happened to.")),
		wide(text("Source", "Who says so.")),
		text("Message", "What happened."),
		wide(text("First Seen", "Time since it happened first.")),
		wide(text("Count", "How often it happened.")),
		wide(name("The event's own name."))),

	kind[*corev1.Pod](): columns(podCells,
		nameColumn,
		text("Ready", "Containers that are ready, of all."),
		text("Status", "What its containers are doing."),
		text("Restarts", "How often containers were restarted, and when last."),
		ageColumn,
		wide(text("IP", "Its address.")),
		wide(text("Node", "Where it runs.")),
		wide(text("Nominated Node", "Where room is being made for it.")),
		wide(text("Readiness Gates", "Further conditions that it waits for."))),

	kind[*appsv1.ReplicaSet](): columns(replicaSetCells,
		nameColumn,
		number("Desired", "Pods that it should have."),
		number("Current", "Pods that it has."),
		number("Ready", "Pods that it has and that are ready."),
		ageColumn, containersColumn, imagesColumn, selectorColumn),

	kind[*appsv1.Deployment](): columns(deploymentCells,
		nameColumn,
		text("Ready", "Pods that are ready, and how many it should have."),
		text("Up-to-date", "Pods of the newest template."),
		text("Available", "Pods that have been ready for long enough."),
		ageColumn, containersColumn, imagesColumn, selectorColumn),

	kind[*appsv1.StatefulSet](): columns(statefulSetCells,
		nameColumn,
		text("Ready", "Pods that are ready, and how many it should have."),
		ageColumn, containersColumn, imagesColumn),

	kind[*appsv1.ControllerRevision](): columns(controllerRevisionCells,
		nameColumn,
		text("Controller", "The workload whose earlier or newest template it keeps."),
		text("Revision", "A number that grows with each template."),
		ageColumn),

	kind[*appsv1.DaemonSet]():                      daemonSetPrinter,
	kind[*corev1.ReplicationController]():          replicationControllerPrinter,
	kind[*batchv1.Job]():                           jobPrinter,
	kind[*batchv1.CronJob]():                       cronJobPrinter,
	kind[*autoscalingv2.HorizontalPodAutoscaler](): autoscalerPrinter,
	kind[*schedulingv1.PriorityClass]():            priorityClassPrinter,
	kind[*nodev1.RuntimeClass]():                   runtimeClassPrinter,
	kind[*corev1.ResourceQuota]():                  quotaPrinter,
	kind[*corev1.LimitRange]():                     limitRangePrinter,

	kind[*rbacv1.Role]():               rolePrinter,
	kind[*rbacv1.ClusterRole]():        rolePrinter,
	kind[*rbacv1.RoleBinding]():        roleBindingPrinter,
	kind[*rbacv1.ClusterRoleBinding](): clusterRoleBindingPrinter,

	kind[*storagev1.StorageClass](): columns(storageClassCells,
		nameColumn,
		text("Provisioner", "What makes its volumes."),
		text("ReclaimPolicy", "What becomes of a volume without a claim."),
		text("VolumeBindingMode", "Whether a claim waits for the first Pod that uses it."),
		text("AllowVolumeExpansion", "Whether its volumes can grow."),
		ageColumn),

	kind[*corev1.PersistentVolume](): columns(volumeCells,
		nameColumn,
		text("Capacity", "Its size."),
		text("Access Modes", "How it can be mounted."),
		text("Reclaim Policy", "What becomes of it without its claim."),
		text("Status", "Available, Bound or Released."),
		text("Claim", "The claim that it belongs to, or belonged to."),
		text("StorageClass", "The class that it was made by."),
		text("VolumeAttributesClass", "Not used."),
		text("Reason", "Why it is in this state."),
		ageColumn,
		wide(text("VolumeMode", "Filesystem or Block."))),

	kind[*corev1.PersistentVolumeClaim](): columns(claimCells,
		nameColumn,
		text("Status", "Pending, or Bound to a volume."),
		text("Volume", "The volume that it has."),
		text("Capacity", "The volume's size."),
		text("Access Modes", "How the volume can be mounted."),
		text("StorageClass", "The class that makes its volume."),
		text("VolumeAttributesClass", "Not used."),
		ageColumn,
		wide(text("VolumeMode", "Filesystem or Block."))),

	kind[*object.Revision](): columns(revisionCells,
		name("The abbreviated commit."),
		text("Phase", "Rejected, Held, Active, Converged, Failed or Superseded."),
		text("Author", "Who wrote the commit."),
		text("Subject", "The first line of the commit's message."),
		number("Created", "Objects the commit brought into the cluster."),
		number("Changed", "Objects the commit changed."),
		number("Deleted", "Objects the commit removed."),
		text("Age", "Time since the cluster read the commit."),
		wide(number("Problems", "What rejected the commit, or would be deleted by it, counted.")),
		wide(text("Converged after", "Time from activation until everything ran; <none> if it never did.")),
		wide(text("Branch", "The branch whose head it was.")),
		wide(text("Message", "Why it has not converged, is held or failed; of a rejected commit, the first problem."))),

	kind[*object.Source](): columns(sourceCells,
		name("The object: resource and name."),
		text("Path", "The file that declares it in that commit."),
		number("Line", "Where in the file it begins."),
		text("Commit", "The commit that last changed it."),
		text("Author", "Who wrote that commit."),
		text("Age", "Time since the object was first declared."),
		wide(text("Now", "Where it is declared now: it may have moved since."))),

	kind[*object.Cluster](): columns(func(c *object.Cluster) []any {
		return []any{c.Name, c.Spec.PodCIDR, c.Spec.ServiceCIDR, age(c.CreationTimestamp)}
	},
		name("The cluster's id."),
		text("Pod CIDR", "Where Pods' addresses come from."),
		text("Service CIDR", "Where Services' addresses come from."),
		text("Age", "Time since it was first declared.")),

	kind[*object.Server](): columns(func(s *object.Server) []any {
		return []any{s.Name, s.Spec.Address, serverRole(s), s.Spec.Version, age(s.CreationTimestamp)}
	},
		name("What the server is called among the servers."),
		text("Address", "Where agents and Pods reach it."),
		text("Role", "Voter, NonVoter, or Pending as long as it is no member yet."),
		text("Version", "Mainstay's."),
		text("Age", "Time since it was first part of the cluster.")),
}

func kind[T object.Object]() schema.GroupKind { return object.KindFor[T]().GroupKind() }

func serverRole(s *object.Server) string {
	switch {
	case s.Spec.Pending:
		return "Pending"
	case s.Spec.NonVoter:
		return "NonVoter"
	}
	return "Voter"
}
