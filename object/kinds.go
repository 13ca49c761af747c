package object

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
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// Level is the newest format level that this program reads. Each release that stores something new raises it by one: a
// new kind, a new field of one of Mainstay's own kinds, or another format of log entries or snapshots. Nothing new is
// written before the cluster has reached the level.
//
//	1  what the first release with several servers stores
//	2  log entries are compressed
//	3  volumes, StatefulSets, what leads from outside to Services, and the cluster's own Git repository
//	4  DaemonSets, Jobs, autoscalers, quotas, classes, roles, accounts, users and custom resources
//	5  the plans of recent commits
const Level = 5

const (
	volumesLevel    = 3 // came with volumes and StatefulSets
	ingressLevel    = 3 // came with Ingresses and the Gateway API
	repositoryLevel = 3 // came with the cluster's own Git repository
	workloadsLevel  = 4 // came with DaemonSets, Jobs and autoscalers
	plansLevel      = 5 // came with the plans of recent commits
)

var kinds = []Kind{
	{
		GroupVersionKind: core("Namespace"),
		Resource:         "namespaces",
		ShortNames:       []string{"ns"},
		Declarable:       true,
		New:              empty[corev1.Namespace],
		Keep:             isOwnNamespace,
	},
	{
		GroupVersionKind: core("Node"),
		Resource:         "nodes",
		ShortNames:       []string{"no"},
		Declarable:       true,
		New:              empty[corev1.Node],
		Keep:             hasJoined,
	},
	{
		GroupVersionKind: core("ConfigMap"),
		Resource:         "configmaps",
		ShortNames:       []string{"cm"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[corev1.ConfigMap],
	},
	{
		GroupVersionKind: core("Secret"),
		Resource:         "secrets",
		Namespaced:       true,
		Declarable:       true,
		New:              empty[corev1.Secret],
		Redact:           redactSecret,
	},
	{
		GroupVersionKind: core("ServiceAccount"),
		Resource:         "serviceaccounts",
		ShortNames:       []string{"sa"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[corev1.ServiceAccount],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: core("Service"),
		Resource:         "services",
		ShortNames:       []string{"svc"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[corev1.Service],
	},
	{
		GroupVersionKind: core("Pod"),
		Resource:         "pods",
		ShortNames:       []string{"po"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[corev1.Pod],
	},
	{
		GroupVersionKind: core("Event"),
		Resource:         "events",
		ShortNames:       []string{"ev"},
		Namespaced:       true,
		New:              empty[corev1.Event],
	},
	{
		GroupVersionKind: apps("ReplicaSet"),
		Resource:         "replicasets",
		ShortNames:       []string{"rs"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[appsv1.ReplicaSet],
		Workload:         replicaSetWorkload,
	},
	{
		GroupVersionKind: apps("Deployment"),
		Resource:         "deployments",
		ShortNames:       []string{"deploy"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[appsv1.Deployment],
		Workload:         deploymentWorkload,
	},
	{
		GroupVersionKind: discoveryv1.SchemeGroupVersion.WithKind("EndpointSlice"),
		Resource:         "endpointslices",
		Namespaced:       true,
		Declarable:       true,
		New:              empty[discoveryv1.EndpointSlice],
	},
	{
		GroupVersionKind: networkingv1.SchemeGroupVersion.WithKind("NetworkPolicy"),
		Resource:         "networkpolicies",
		ShortNames:       []string{"netpol"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[networkingv1.NetworkPolicy],
	},
	{
		GroupVersionKind: networkingv1.SchemeGroupVersion.WithKind("IngressClass"),
		Resource:         "ingressclasses",
		Declarable:       true,
		New:              empty[networkingv1.IngressClass],
		Since:            ingressLevel,
	},
	{
		GroupVersionKind: networkingv1.SchemeGroupVersion.WithKind("Ingress"),
		Resource:         "ingresses",
		ShortNames:       []string{"ing"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[networkingv1.Ingress],
		Since:            ingressLevel,
	},
	{
		GroupVersionKind: gateway("GatewayClass"),
		Resource:         "gatewayclasses",
		ShortNames:       []string{"gc"},
		Categories:       []string{gatewayCategory},
		Declarable:       true,
		New:              empty[gatewayv1.GatewayClass],
		Since:            ingressLevel,
	},
	{
		GroupVersionKind: gateway("Gateway"),
		Resource:         "gateways",
		ShortNames:       []string{"gtw"},
		Categories:       []string{gatewayCategory},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[gatewayv1.Gateway],
		Since:            ingressLevel,
	},
	{
		GroupVersionKind: gateway("HTTPRoute"),
		Resource:         "httproutes",
		Categories:       []string{gatewayCategory},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[gatewayv1.HTTPRoute],
		Since:            ingressLevel,
	},
	{
		GroupVersionKind: gateway("GRPCRoute"),
		Resource:         "grpcroutes",
		Categories:       []string{gatewayCategory},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[gatewayv1.GRPCRoute],
		Since:            ingressLevel,
	},
	{
		GroupVersionKind: gateway("ReferenceGrant"),
		Resource:         "referencegrants",
		ShortNames:       []string{"refgrant"},
		Categories:       []string{gatewayCategory},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[gatewayv1.ReferenceGrant],
		Since:            ingressLevel,
	},
	{
		GroupVersionKind: policyv1.SchemeGroupVersion.WithKind("PodDisruptionBudget"),
		Resource:         "poddisruptionbudgets",
		ShortNames:       []string{"pdb"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[policyv1.PodDisruptionBudget],
	},
	{
		GroupVersionKind: storagev1.SchemeGroupVersion.WithKind("StorageClass"),
		Resource:         "storageclasses",
		ShortNames:       []string{"sc"},
		Declarable:       true,
		New:              empty[storagev1.StorageClass],
		Since:            volumesLevel,
	},
	{
		GroupVersionKind: core("PersistentVolume"),
		Resource:         "persistentvolumes",
		ShortNames:       []string{"pv"},
		Declarable:       true,
		New:              empty[corev1.PersistentVolume],
		Since:            volumesLevel,
	},
	{
		GroupVersionKind: core("PersistentVolumeClaim"),
		Resource:         "persistentvolumeclaims",
		ShortNames:       []string{"pvc"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[corev1.PersistentVolumeClaim],
		Since:            volumesLevel,
	},
	{
		GroupVersionKind: apps("StatefulSet"),
		Resource:         "statefulsets",
		ShortNames:       []string{"sts"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[appsv1.StatefulSet],
		Workload:         statefulSetWorkload,
		Since:            volumesLevel,
	},
	{
		GroupVersionKind: apps("ControllerRevision"),
		Resource:         "controllerrevisions",
		Namespaced:       true,
		New:              empty[appsv1.ControllerRevision],
		Since:            volumesLevel,
	},
	{
		GroupVersionKind: apps("DaemonSet"),
		Resource:         "daemonsets",
		ShortNames:       []string{"ds"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[appsv1.DaemonSet],
		Workload:         daemonSetWorkload,
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: core("ReplicationController"),
		Resource:         "replicationcontrollers",
		ShortNames:       []string{"rc"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[corev1.ReplicationController],
		Workload:         replicationControllerWorkload,
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: batch("Job"),
		Resource:         "jobs",
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[batchv1.Job],
		Workload:         jobWorkload,
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: batch("CronJob"),
		Resource:         "cronjobs",
		ShortNames:       []string{"cj"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[batchv1.CronJob],
		Workload:         cronJobWorkload,
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: autoscalingv2.SchemeGroupVersion.WithKind("HorizontalPodAutoscaler"),
		Resource:         "horizontalpodautoscalers",
		ShortNames:       []string{"hpa"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[autoscalingv2.HorizontalPodAutoscaler],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: schedulingv1.SchemeGroupVersion.WithKind("PriorityClass"),
		Resource:         "priorityclasses",
		ShortNames:       []string{"pc"},
		Declarable:       true,
		New:              empty[schedulingv1.PriorityClass],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: nodev1.SchemeGroupVersion.WithKind("RuntimeClass"),
		Resource:         "runtimeclasses",
		Declarable:       true,
		New:              empty[nodev1.RuntimeClass],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: core("ResourceQuota"),
		Resource:         "resourcequotas",
		ShortNames:       []string{"quota"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[corev1.ResourceQuota],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: core("LimitRange"),
		Resource:         "limitranges",
		ShortNames:       []string{"limits"},
		Namespaced:       true,
		Declarable:       true,
		New:              empty[corev1.LimitRange],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: rbacv1.SchemeGroupVersion.WithKind("Role"),
		Resource:         "roles",
		Namespaced:       true,
		Declarable:       true,
		New:              empty[rbacv1.Role],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: rbacv1.SchemeGroupVersion.WithKind("ClusterRole"),
		Resource:         "clusterroles",
		Declarable:       true,
		New:              empty[rbacv1.ClusterRole],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: rbacv1.SchemeGroupVersion.WithKind("RoleBinding"),
		Resource:         "rolebindings",
		Namespaced:       true,
		Declarable:       true,
		New:              empty[rbacv1.RoleBinding],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: rbacv1.SchemeGroupVersion.WithKind("ClusterRoleBinding"),
		Resource:         "clusterrolebindings",
		Declarable:       true,
		New:              empty[rbacv1.ClusterRoleBinding],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: admissionv1.SchemeGroupVersion.WithKind("MutatingWebhookConfiguration"),
		Resource:         "mutatingwebhookconfigurations",
		Declarable:       true,
		New:              empty[admissionv1.MutatingWebhookConfiguration],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: admissionv1.SchemeGroupVersion.WithKind("ValidatingWebhookConfiguration"),
		Resource:         "validatingwebhookconfigurations",
		Declarable:       true,
		New:              empty[admissionv1.ValidatingWebhookConfiguration],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: apiextensionsv1.SchemeGroupVersion.WithKind("CustomResourceDefinition"),
		Resource:         "customresourcedefinitions",
		ShortNames:       []string{"crd", "crds"},
		Declarable:       true,
		New:              empty[Definition],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("Revision"),
		Resource:         "revisions",
		ShortNames:       []string{"rev"},
		New:              empty[Revision],
	},
	{
		GroupVersionKind: GroupVersion.WithKind("Source"),
		Resource:         "sources",
		ShortNames:       []string{"src"},
		Namespaced:       true,
		New:              empty[Source],
		Redact:           redactSource,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("Cluster"),
		Resource:         "clusters",
		Declarable:       true,
		Singleton:        true,
		New:              empty[Cluster],
		Needs:            clusterNeeds,
	},
	{GroupVersionKind: GroupVersion.WithKind("Server"), Resource: "servers", New: empty[Server]},
}

// unserved are internal kinds: the API does not serve them, and no repository, plan or command knows them.
var unserved = []Kind{
	{GroupVersionKind: GroupVersion.WithKind("JoinToken"), Resource: "jointokens", New: empty[JoinToken]},
	{GroupVersionKind: GroupVersion.WithKind("Authority"), Resource: "authorities", New: empty[Authority]},
	{
		GroupVersionKind: GroupVersion.WithKind("LastGood"),
		Resource:         "lastgoods",
		Namespaced:       true,
		New:              empty[LastGood],
		Since:            volumesLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("JobResult"),
		Resource:         "jobresults",
		Namespaced:       true,
		New:              empty[JobResult],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("CustomObject"), // served under the kinds that it stands for
		Resource:         "customobjects",
		Namespaced:       true,
		Declarable:       true,
		New:              empty[CustomObject],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("UserToken"),
		Resource:         "usertokens",
		New:              empty[UserToken],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("Certificate"),
		Resource:         "certificates",
		Namespaced:       true,
		New:              empty[Certificate],
		Since:            ingressLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("CertificateAccount"),
		Resource:         "certificateaccounts",
		New:              empty[CertificateAccount],
		Since:            ingressLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("GitReference"),
		Resource:         "gitreferences",
		New:              empty[GitReference],
		Since:            repositoryLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("GitPack"),
		Resource:         "gitpacks",
		New:              empty[GitPack],
		Since:            repositoryLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("RevisionPlan"),
		Resource:         "revisionplans",
		New:              empty[RevisionPlan],
		Since:            plansLevel,
		NoFeed:           true,
	},
}

// gatewayCategory is how kubectl calls all kinds of the Gateway API together.
const gatewayCategory = "gateway-api"

func core(kind string) schema.GroupVersionKind  { return corev1.SchemeGroupVersion.WithKind(kind) }
func apps(kind string) schema.GroupVersionKind  { return appsv1.SchemeGroupVersion.WithKind(kind) }
func batch(kind string) schema.GroupVersionKind { return batchv1.SchemeGroupVersion.WithKind(kind) }
func gateway(kind string) schema.GroupVersionKind {
	return schema.GroupVersion(gatewayv1.GroupVersion).WithKind(kind)
}

// empty returns a new, empty T as an Object.
func empty[T any, P interface {
	*T
	Object
}]() Object {
	return P(new(T))
}
