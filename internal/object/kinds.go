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

	"github.com/mainstay-cluster/mainstay/addon"
	"github.com/mainstay-cluster/mainstay/addon/certmanager/certapi"
	"github.com/mainstay-cluster/mainstay/addon/externalsecrets/esapi"
	"github.com/mainstay-cluster/mainstay/addon/traefik/traefikapi"
	"github.com/mainstay-cluster/mainstay/addon/vpa/vpaapi"
)

// Level is the newest storage format level that this binary reads. A release raises the level by one if it stores
// something new: a kind, a field of one of Mainstay's own kinds, or a new format for log entries or snapshots. Nothing
// new is written before the cluster has reached the level.
//
//	1  what the first release with several servers stores
//	2  log entries are compressed
//	3  volumes, StatefulSets, Ingresses, load balancers, and the cluster's own Git repository
//	4  DaemonSets, Jobs, autoscalers, quotas, classes, roles, accounts, users and custom resources
//	5  the plans of recent commits
//	6  PodTemplates, declared Endpoints, spec.rollbackOnFailure of the Cluster, the codes of problems, and
//	   spec.interrupted of JobResults
//	7  spec.id, status.id, status.derivedID and status.refusedNode of the Cluster, and spec.keys of Sources
const Level = 7

const (
	volumesLevel    = 3 // added volumes and StatefulSets
	ingressLevel    = 3 // added Ingresses and the Gateway API
	repositoryLevel = 3 // added the cluster's own Git repository
	workloadsLevel  = 4 // added DaemonSets, Jobs and autoscalers
	plansLevel      = 5 // added the plans of recent commits
	endpointsLevel  = 6 // added PodTemplates and declared Endpoints

	rollbackFieldLevel = 6 // added spec.rollbackOnFailure of the Cluster
	loadFieldsLevel    = 6 // added spec.skip, spec.namespaces and related fields of the Cluster

	// SecretsLevel added encrypted and external Secrets, admission policies and commit signers.
	SecretsLevel = 6
	// HealthLevel added alerts, and the records that health checks need.
	HealthLevel = 6
)

var kinds = []Kind{
	{
		GroupVersionKind: core("Namespace"),
		Resource:         "namespaces",
		ShortNames:       []string{"ns"},
		Declarable:       true,
		New:              newObject[corev1.Namespace],
		Keep:             isBuiltInNamespace,
	},
	{
		GroupVersionKind: core("Node"),
		Resource:         "nodes",
		ShortNames:       []string{"no"},
		Declarable:       true,
		New:              newObject[corev1.Node],
		Keep:             hasJoined,
	},
	{
		GroupVersionKind: core("ConfigMap"),
		Resource:         "configmaps",
		ShortNames:       []string{"cm"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[corev1.ConfigMap],
	},
	{
		GroupVersionKind: core("Secret"),
		Resource:         "secrets",
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[corev1.Secret],
		Redact:           redactSecret,
	},
	{
		GroupVersionKind: core("ServiceAccount"),
		Resource:         "serviceaccounts",
		ShortNames:       []string{"sa"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[corev1.ServiceAccount],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: core("Service"),
		Resource:         "services",
		ShortNames:       []string{"svc"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[corev1.Service],
	},
	{
		GroupVersionKind: core("Pod"),
		Resource:         "pods",
		ShortNames:       []string{"po"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[corev1.Pod],
	},
	{
		GroupVersionKind: core("Event"),
		Resource:         "events",
		ShortNames:       []string{"ev"},
		Namespaced:       true,
		New:              newObject[corev1.Event],
	},
	{
		GroupVersionKind: apps("ReplicaSet"),
		Resource:         "replicasets",
		ShortNames:       []string{"rs"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[appsv1.ReplicaSet],
		Workload:         replicaSetWorkload,
	},
	{
		GroupVersionKind: apps("Deployment"),
		Resource:         "deployments",
		ShortNames:       []string{"deploy"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[appsv1.Deployment],
		Workload:         deploymentWorkload,
	},
	{
		GroupVersionKind: discoveryv1.SchemeGroupVersion.WithKind("EndpointSlice"),
		Resource:         "endpointslices",
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[discoveryv1.EndpointSlice],
	},
	endpointsKind,
	podTemplateKind,
	{
		GroupVersionKind: networkingv1.SchemeGroupVersion.WithKind("NetworkPolicy"),
		Resource:         "networkpolicies",
		ShortNames:       []string{"netpol"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[networkingv1.NetworkPolicy],
	},
	{
		GroupVersionKind: networkingv1.SchemeGroupVersion.WithKind("IngressClass"),
		Resource:         "ingressclasses",
		Declarable:       true,
		New:              newObject[networkingv1.IngressClass],
		Since:            ingressLevel,
	},
	{
		GroupVersionKind: networkingv1.SchemeGroupVersion.WithKind("Ingress"),
		Resource:         "ingresses",
		ShortNames:       []string{"ing"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[networkingv1.Ingress],
		Since:            ingressLevel,
		RequiredLevel:    ingressRequiredLevel,
	},
	{
		GroupVersionKind: gateway("GatewayClass"),
		Resource:         "gatewayclasses",
		ShortNames:       []string{"gc"},
		Categories:       []string{gatewayCategory},
		Declarable:       true,
		New:              newObject[gatewayv1.GatewayClass],
		Since:            ingressLevel,
	},
	{
		GroupVersionKind: gateway("Gateway"),
		Resource:         "gateways",
		ShortNames:       []string{"gtw"},
		Categories:       []string{gatewayCategory},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[gatewayv1.Gateway],
		Since:            ingressLevel,
	},
	{
		GroupVersionKind: gateway("HTTPRoute"),
		Resource:         "httproutes",
		Categories:       []string{gatewayCategory},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[gatewayv1.HTTPRoute],
		Since:            ingressLevel,
		RequiredLevel:    httpRouteRequiredLevel,
	},
	{
		GroupVersionKind: gateway("GRPCRoute"),
		Resource:         "grpcroutes",
		Categories:       []string{gatewayCategory},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[gatewayv1.GRPCRoute],
		Since:            ingressLevel,
	},
	{
		GroupVersionKind: gateway("ReferenceGrant"),
		Resource:         "referencegrants",
		ShortNames:       []string{"refgrant"},
		Categories:       []string{gatewayCategory},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[gatewayv1.ReferenceGrant],
		Since:            ingressLevel,
	},
	addonKind(&traefikapi.IngressRoutes),
	addonKind(&traefikapi.Middlewares),
	addonKind(&traefikapi.TLSOptions),
	addonKind(&traefikapi.TLSStores),
	{
		GroupVersionKind: policyv1.SchemeGroupVersion.WithKind("PodDisruptionBudget"),
		Resource:         "poddisruptionbudgets",
		ShortNames:       []string{"pdb"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[policyv1.PodDisruptionBudget],
	},
	{
		GroupVersionKind: storagev1.SchemeGroupVersion.WithKind("StorageClass"),
		Resource:         "storageclasses",
		ShortNames:       []string{"sc"},
		Declarable:       true,
		New:              newObject[storagev1.StorageClass],
		Since:            volumesLevel,
	},
	{
		GroupVersionKind: core("PersistentVolume"),
		Resource:         "persistentvolumes",
		ShortNames:       []string{"pv"},
		Declarable:       true,
		New:              newObject[corev1.PersistentVolume],
		Since:            volumesLevel,
	},
	{
		GroupVersionKind: core("PersistentVolumeClaim"),
		Resource:         "persistentvolumeclaims",
		ShortNames:       []string{"pvc"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[corev1.PersistentVolumeClaim],
		Since:            volumesLevel,
	},
	{
		GroupVersionKind: apps("StatefulSet"),
		Resource:         "statefulsets",
		ShortNames:       []string{"sts"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[appsv1.StatefulSet],
		Workload:         statefulSetWorkload,
		Since:            volumesLevel,
	},
	{
		GroupVersionKind: apps("ControllerRevision"),
		Resource:         "controllerrevisions",
		Namespaced:       true,
		New:              newObject[appsv1.ControllerRevision],
		Since:            volumesLevel,
	},
	{
		GroupVersionKind: apps("DaemonSet"),
		Resource:         "daemonsets",
		ShortNames:       []string{"ds"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[appsv1.DaemonSet],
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
		New:              newObject[corev1.ReplicationController],
		Workload:         replicationControllerWorkload,
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: batch("Job"),
		Resource:         "jobs",
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[batchv1.Job],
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
		New:              newObject[batchv1.CronJob],
		Workload:         cronJobWorkload,
		Since:            workloadsLevel,
		RequiredLevel:    cronJobRequiredLevel,
	},
	{
		GroupVersionKind: autoscalingv2.SchemeGroupVersion.WithKind("HorizontalPodAutoscaler"),
		Resource:         "horizontalpodautoscalers",
		ShortNames:       []string{"hpa"},
		Categories:       []string{"all"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[autoscalingv2.HorizontalPodAutoscaler],
		Since:            workloadsLevel,
	},
	addonKind(&vpaapi.Autoscalers),
	{
		GroupVersionKind: schedulingv1.SchemeGroupVersion.WithKind("PriorityClass"),
		Resource:         "priorityclasses",
		ShortNames:       []string{"pc"},
		Declarable:       true,
		New:              newObject[schedulingv1.PriorityClass],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: nodev1.SchemeGroupVersion.WithKind("RuntimeClass"),
		Resource:         "runtimeclasses",
		Declarable:       true,
		New:              newObject[nodev1.RuntimeClass],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: core("ResourceQuota"),
		Resource:         "resourcequotas",
		ShortNames:       []string{"quota"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[corev1.ResourceQuota],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: core("LimitRange"),
		Resource:         "limitranges",
		ShortNames:       []string{"limits"},
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[corev1.LimitRange],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: rbacv1.SchemeGroupVersion.WithKind("Role"),
		Resource:         "roles",
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[rbacv1.Role],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: rbacv1.SchemeGroupVersion.WithKind("ClusterRole"),
		Resource:         "clusterroles",
		Declarable:       true,
		New:              newObject[rbacv1.ClusterRole],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: rbacv1.SchemeGroupVersion.WithKind("RoleBinding"),
		Resource:         "rolebindings",
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[rbacv1.RoleBinding],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: rbacv1.SchemeGroupVersion.WithKind("ClusterRoleBinding"),
		Resource:         "clusterrolebindings",
		Declarable:       true,
		New:              newObject[rbacv1.ClusterRoleBinding],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: admissionv1.SchemeGroupVersion.WithKind("MutatingWebhookConfiguration"),
		Resource:         "mutatingwebhookconfigurations",
		Declarable:       true,
		New:              newObject[admissionv1.MutatingWebhookConfiguration],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: admissionv1.SchemeGroupVersion.WithKind("ValidatingWebhookConfiguration"),
		Resource:         "validatingwebhookconfigurations",
		Declarable:       true,
		New:              newObject[admissionv1.ValidatingWebhookConfiguration],
		Since:            workloadsLevel,
	},
	admissionPolicyKind,
	admissionPolicyBindingKind,
	addonKind(&esapi.Stores),
	addonKind(&esapi.ClusterStores),
	addonKind(&esapi.ExternalSecrets),
	addonKind(&certapi.Issuers),
	addonKind(&certapi.ClusterIssuers),
	addonKind(&certapi.Certificates),
	{
		GroupVersionKind: apiextensionsv1.SchemeGroupVersion.WithKind("CustomResourceDefinition"),
		Resource:         "customresourcedefinitions",
		ShortNames:       []string{"crd", "crds"},
		Declarable:       true,
		New:              newObject[Definition],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("Revision"),
		Resource:         "revisions",
		ShortNames:       []string{"rev"},
		New:              newObject[Revision],
	},
	{
		GroupVersionKind: GroupVersion.WithKind("Source"),
		Resource:         "sources",
		ShortNames:       []string{"src"},
		Namespaced:       true,
		New:              newObject[Source],
		Redact:           redactSource,
		RequiredLevel:    sourceRequiredLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("Cluster"),
		Resource:         "clusters",
		Declarable:       true,
		Singleton:        true,
		New:              newObject[Cluster],
		RequiredLevel:    clusterRequiredLevel,
	},
	{GroupVersionKind: GroupVersion.WithKind("Server"), Resource: "servers", New: newObject[Server]},
	inventoryKind,
	backupKind,
	volumeTaskKind,
	nodePoolKind,
	machineKind,
}

// internalKinds are stored but not served by the API. They do not appear in repositories, plans or commands.
var internalKinds = []Kind{
	{GroupVersionKind: GroupVersion.WithKind("JoinToken"), Resource: "jointokens", New: newObject[JoinToken]},
	{GroupVersionKind: GroupVersion.WithKind("Authority"), Resource: "authorities", New: newObject[Authority]},
	{
		GroupVersionKind: GroupVersion.WithKind("LastGood"),
		Resource:         "lastgoods",
		Namespaced:       true,
		New:              newObject[LastGood],
		Since:            volumesLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("JobResult"),
		Resource:         "jobresults",
		Namespaced:       true,
		New:              newObject[JobResult],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("CustomObject"), // the API serves each one as its custom kind
		Resource:         "customobjects",
		Namespaced:       true,
		Declarable:       true,
		New:              newObject[CustomObject],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("UserToken"),
		Resource:         "usertokens",
		New:              newObject[UserToken],
		Since:            workloadsLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("SignOut"),
		Resource:         "signouts",
		New:              newObject[SignOut],
		Since:            HealthLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("Certificate"),
		Resource:         "certificates",
		Namespaced:       true,
		New:              newObject[Certificate],
		Since:            ingressLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("CertificateAccount"),
		Resource:         "certificateaccounts",
		New:              newObject[CertificateAccount],
		Since:            ingressLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("GitReference"),
		Resource:         "gitreferences",
		New:              newObject[GitReference],
		Since:            repositoryLevel,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("GitPack"),
		Resource:         "gitpacks",
		New:              newObject[GitPack],
		Since:            repositoryLevel,
	},
	remotePinsKind,
	remotePartKind,
	usageCheckpointKind,
	{
		GroupVersionKind: GroupVersion.WithKind("RevisionPlan"),
		Resource:         "revisionplans",
		New:              newObject[RevisionPlan],
		Since:            plansLevel,
		NoFeed:           true,
	},
	{
		GroupVersionKind: GroupVersion.WithKind("AlertRecord"),
		Resource:         "alertrecords",
		New:              newObject[AlertRecord],
		Since:            HealthLevel,
		NoFeed:           true,
	},
}

// gatewayCategory is kubectl's category for all kinds of the Gateway API.
const gatewayCategory = "gateway-api"

func core(kind string) schema.GroupVersionKind  { return corev1.SchemeGroupVersion.WithKind(kind) }
func apps(kind string) schema.GroupVersionKind  { return appsv1.SchemeGroupVersion.WithKind(kind) }
func batch(kind string) schema.GroupVersionKind { return batchv1.SchemeGroupVersion.WithKind(kind) }
func gateway(kind string) schema.GroupVersionKind {
	return schema.GroupVersion(gatewayv1.GroupVersion).WithKind(kind)
}

// newObject returns a new, empty T as an Object.
func newObject[T any, P interface {
	*T
	Object
}]() Object {
	return P(new(T))
}

func addonKind(k *addon.Kind) Kind {
	return Kind{
		GroupVersionKind: k.Version.WithKind(k.Name),
		Resource:         k.Resource,
		ShortNames:       k.ShortNames,
		Categories:       k.Categories,
		Namespaced:       !k.ClusterScoped,
		Declarable:       true,
		New:              func() Object { return k.New() },
		Since:            k.Since,
		Addon:            k,
	}
}
