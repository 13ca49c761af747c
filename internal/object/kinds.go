package object

import (
	"reflect"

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

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/vpaapi"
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
//	7  spec.id, status.id, status.derivedID, status.refusedNode and status.undeclaredWorkloads of the Cluster,
//	   spec.keys of Sources, and the templates of problems
//	8  what protects a host and its data from Mainstay's own actions, ImageBuilds and Builds
//	9  what lets a release prove itself before it replaces the old one
//	10 what shows that data is protected, and since when it is not
const Level = 10

// ProtectionLevel added the records by which backups and other recurring work are judged by their age.
const ProtectionLevel = 10

// OverlapLevel added the records and rules that keep an old container serving until its successor works.
const OverlapLevel = 9

const (
	volumesLevel    = 3 // added volumes and StatefulSets
	ingressLevel    = 3 // added Ingresses and the Gateway API
	repositoryLevel = 3 // added the cluster's own Git repository
	workloadsLevel  = 4 // added DaemonSets, Jobs and autoscalers
	plansLevel      = 5 // added the plans of recent commits
	endpointsLevel  = 6 // added PodTemplates and declared Endpoints

	rollbackFieldLevel = 6 // added spec.rollbackOnFailure of the Cluster
	loadFieldsLevel    = 6 // added spec.skip, spec.namespaces and related fields of the Cluster
	networkLevel       = 7 // added spec.network of the Cluster

	// SecretsLevel added encrypted and external Secrets, admission policies and commit signers.
	SecretsLevel = 6
	// HealthLevel added alerts, and the records that health checks need.
	HealthLevel = 6
	// SafeguardsLevel added the records and rules that keep Mainstay's own actions from doing harm.
	SafeguardsLevel = 8
)

var kinds = []Kind{
	define[corev1.Namespace](core, "namespaces", Kind{
		ShortNames: []string{"ns"},
		Declarable: true,
		Keep:       isBuiltInNamespace,
	}),
	define[corev1.Node](core, "nodes", Kind{
		ShortNames: []string{"no"},
		Declarable: true,
		Keep:       hasJoined,
	}),
	define[corev1.ConfigMap](core, "configmaps", Kind{
		ShortNames: []string{"cm"},
		Namespaced: true,
		Declarable: true,
	}),
	define[corev1.Secret](core, "secrets", Kind{
		Namespaced: true,
		Declarable: true,
		Redact:     redactSecret,
	}),
	define[corev1.ServiceAccount](core, "serviceaccounts", Kind{
		ShortNames: []string{"sa"},
		Namespaced: true,
		Declarable: true,
		Since:      workloadsLevel,
	}),
	define[corev1.Service](core, "services", Kind{
		ShortNames: []string{"svc"},
		Categories: []string{"all"},
		Namespaced: true,
		Declarable: true,
	}),
	define[corev1.Pod](core, "pods", Kind{
		ShortNames: []string{"po"},
		Categories: []string{"all"},
		Namespaced: true,
		Declarable: true,
	}),
	define[corev1.Event](core, "events", Kind{ShortNames: []string{"ev"}, Namespaced: true}),
	define[appsv1.ReplicaSet](apps, "replicasets", Kind{
		ShortNames: []string{"rs"},
		Categories: []string{"all"},
		Namespaced: true,
		Declarable: true,
		Workload:   replicaSetWorkload,
	}),
	define[appsv1.Deployment](apps, "deployments", Kind{
		ShortNames: []string{"deploy"},
		Categories: []string{"all"},
		Namespaced: true,
		Declarable: true,
		Workload:   deploymentWorkload,
	}),
	define[discoveryv1.EndpointSlice](discoveryv1.SchemeGroupVersion, "endpointslices", Kind{
		Namespaced: true,
		Declarable: true,
	}),
	// Only declared Endpoints are stored. For other Services, the API derives Endpoints from EndpointSlices.
	//lint:ignore SA1019 Endpoints are deprecated, but repositories still declare them
	define[corev1.Endpoints](core, "endpoints", Kind{
		ShortNames: []string{"ep"},
		Namespaced: true,
		Declarable: true,
		Since:      endpointsLevel,
	}),
	// A PodTemplate runs nothing. It is only stored and served.
	define[corev1.PodTemplate](core, "podtemplates", Kind{
		Namespaced: true,
		Declarable: true,
		Since:      endpointsLevel,
	}),
	define[networkingv1.NetworkPolicy](networkingv1.SchemeGroupVersion, "networkpolicies", Kind{
		ShortNames: []string{"netpol"},
		Namespaced: true,
		Declarable: true,
	}),
	define[networkingv1.IngressClass](networkingv1.SchemeGroupVersion, "ingressclasses", Kind{
		Declarable: true,
		Since:      ingressLevel,
	}),
	define[networkingv1.Ingress](networkingv1.SchemeGroupVersion, "ingresses", Kind{
		ShortNames:    []string{"ing"},
		Namespaced:    true,
		Declarable:    true,
		Since:         ingressLevel,
		RequiredLevel: ingressRequiredLevel,
	}),
	define[gatewayv1.GatewayClass](gateway, "gatewayclasses", Kind{
		ShortNames: []string{"gc"},
		Categories: []string{gatewayCategory},
		Declarable: true,
		Since:      ingressLevel,
	}),
	define[gatewayv1.Gateway](gateway, "gateways", Kind{
		ShortNames: []string{"gtw"},
		Categories: []string{gatewayCategory},
		Namespaced: true,
		Declarable: true,
		Since:      ingressLevel,
	}),
	define[gatewayv1.HTTPRoute](gateway, "httproutes", Kind{
		Categories:    []string{gatewayCategory},
		Namespaced:    true,
		Declarable:    true,
		Since:         ingressLevel,
		RequiredLevel: httpRouteRequiredLevel,
	}),
	define[gatewayv1.GRPCRoute](gateway, "grpcroutes", Kind{
		Categories: []string{gatewayCategory},
		Namespaced: true,
		Declarable: true,
		Since:      ingressLevel,
	}),
	define[gatewayv1.ReferenceGrant](gateway, "referencegrants", Kind{
		ShortNames: []string{"refgrant"},
		Categories: []string{gatewayCategory},
		Namespaced: true,
		Declarable: true,
		Since:      ingressLevel,
	}),
	addonKind(&traefikapi.IngressRoutes),
	addonKind(&traefikapi.Middlewares),
	addonKind(&traefikapi.TLSOptions),
	addonKind(&traefikapi.TLSStores),
	define[policyv1.PodDisruptionBudget](policyv1.SchemeGroupVersion, "poddisruptionbudgets", Kind{
		ShortNames: []string{"pdb"},
		Namespaced: true,
		Declarable: true,
	}),
	define[storagev1.StorageClass](storagev1.SchemeGroupVersion, "storageclasses", Kind{
		ShortNames: []string{"sc"},
		Declarable: true,
		Since:      volumesLevel,
	}),
	define[corev1.PersistentVolume](core, "persistentvolumes", Kind{
		ShortNames: []string{"pv"},
		Declarable: true,
		Since:      volumesLevel,
	}),
	define[corev1.PersistentVolumeClaim](core, "persistentvolumeclaims", Kind{
		ShortNames: []string{"pvc"},
		Namespaced: true,
		Declarable: true,
		Since:      volumesLevel,
	}),
	define[appsv1.StatefulSet](apps, "statefulsets", Kind{
		ShortNames: []string{"sts"},
		Categories: []string{"all"},
		Namespaced: true,
		Declarable: true,
		Workload:   statefulSetWorkload,
		Since:      volumesLevel,
	}),
	define[appsv1.ControllerRevision](apps, "controllerrevisions", Kind{Namespaced: true, Since: volumesLevel}),
	define[appsv1.DaemonSet](apps, "daemonsets", Kind{
		ShortNames: []string{"ds"},
		Categories: []string{"all"},
		Namespaced: true,
		Declarable: true,
		Workload:   daemonSetWorkload,
		Since:      workloadsLevel,
	}),
	define[corev1.ReplicationController](core, "replicationcontrollers", Kind{
		ShortNames: []string{"rc"},
		Categories: []string{"all"},
		Namespaced: true,
		Declarable: true,
		Workload:   replicationControllerWorkload,
		Since:      workloadsLevel,
	}),
	define[batchv1.Job](batch, "jobs", Kind{
		Categories: []string{"all"},
		Namespaced: true,
		Declarable: true,
		Workload:   jobWorkload,
		Since:      workloadsLevel,
	}),
	define[batchv1.CronJob](batch, "cronjobs", Kind{
		ShortNames:    []string{"cj"},
		Categories:    []string{"all"},
		Namespaced:    true,
		Declarable:    true,
		Workload:      cronJobWorkload,
		Since:         workloadsLevel,
		RequiredLevel: cronJobRequiredLevel,
	}),
	define[autoscalingv2.HorizontalPodAutoscaler](autoscalingv2.SchemeGroupVersion, "horizontalpodautoscalers", Kind{
		ShortNames: []string{"hpa"},
		Categories: []string{"all"},
		Namespaced: true,
		Declarable: true,
		Since:      workloadsLevel,
	}),
	addonKind(&vpaapi.Autoscalers),
	define[schedulingv1.PriorityClass](schedulingv1.SchemeGroupVersion, "priorityclasses", Kind{
		ShortNames: []string{"pc"},
		Declarable: true,
		Since:      workloadsLevel,
	}),
	define[nodev1.RuntimeClass](nodev1.SchemeGroupVersion, "runtimeclasses", Kind{
		Declarable: true,
		Since:      workloadsLevel,
	}),
	define[corev1.ResourceQuota](core, "resourcequotas", Kind{
		ShortNames: []string{"quota"},
		Namespaced: true,
		Declarable: true,
		Since:      workloadsLevel,
	}),
	define[corev1.LimitRange](core, "limitranges", Kind{
		ShortNames: []string{"limits"},
		Namespaced: true,
		Declarable: true,
		Since:      workloadsLevel,
	}),
	define[rbacv1.Role](rbacv1.SchemeGroupVersion, "roles", Kind{
		Namespaced: true,
		Declarable: true,
		Since:      workloadsLevel,
	}),
	define[rbacv1.ClusterRole](rbacv1.SchemeGroupVersion, "clusterroles", Kind{
		Declarable: true,
		Since:      workloadsLevel,
	}),
	define[rbacv1.RoleBinding](rbacv1.SchemeGroupVersion, "rolebindings", Kind{
		Namespaced: true,
		Declarable: true,
		Since:      workloadsLevel,
	}),
	define[rbacv1.ClusterRoleBinding](rbacv1.SchemeGroupVersion, "clusterrolebindings", Kind{
		Declarable: true,
		Since:      workloadsLevel,
	}),
	define[admissionv1.MutatingWebhookConfiguration](admission, "mutatingwebhookconfigurations", Kind{
		Declarable: true,
		Since:      workloadsLevel,
	}),
	define[admissionv1.ValidatingWebhookConfiguration](admission, "validatingwebhookconfigurations", Kind{
		Declarable: true,
		Since:      workloadsLevel,
	}),
	// Admission policies are evaluated when a commit is loaded. See manifest/policy.
	define[admissionv1.ValidatingAdmissionPolicy](admission, "validatingadmissionpolicies", Kind{
		Declarable: true,
		Since:      SecretsLevel,
	}),
	define[admissionv1.ValidatingAdmissionPolicyBinding](admission, "validatingadmissionpolicybindings", Kind{
		Declarable: true,
		Since:      SecretsLevel,
	}),
	addonKind(&esapi.Stores),
	addonKind(&esapi.ClusterStores),
	addonKind(&esapi.ExternalSecrets),
	addonKind(&certapi.Issuers),
	addonKind(&certapi.ClusterIssuers),
	addonKind(&certapi.Certificates),
	define[Definition](apiextensionsv1.SchemeGroupVersion, "customresourcedefinitions", Kind{
		ShortNames: []string{"crd", "crds"},
		Declarable: true,
		Since:      workloadsLevel,
	}),
	define[Revision](GroupVersion, "revisions", Kind{ShortNames: []string{"rev"}}),
	define[Source](GroupVersion, "sources", Kind{
		ShortNames:    []string{"src"},
		Namespaced:    true,
		Redact:        redactSource,
		RequiredLevel: sourceRequiredLevel,
	}),
	define[Cluster](GroupVersion, "clusters", Kind{
		Declarable:    true,
		Singleton:     true,
		RequiredLevel: clusterRequiredLevel,
	}),
	define[Server](GroupVersion, "servers", Kind{}),
	define[Inventory](GroupVersion, "inventories", Kind{Namespaced: true, Since: ApplicationsLevel}),
	// "backups" is only a short name. Velero, Longhorn and CloudNativePG have resources of that name, and clients
	// prefer a resource to a short name.
	define[Backup](GroupVersion, "volumebackups", Kind{
		ShortNames: []string{"backups", "backup"},
		Namespaced: true,
		Since:      BackupsLevel,
	}),
	define[VolumeTask](GroupVersion, "volumetasks", Kind{Namespaced: true, Since: BackupsLevel}),
	define[ImageBuild](GroupVersion, "imagebuilds", Kind{Namespaced: true, Declarable: true, Since: BuildsLevel}),
	define[Build](GroupVersion, "builds", Kind{Namespaced: true, Since: BuildsLevel}),
	define[NodePool](GroupVersion, "nodepools", Kind{Since: NodePoolsLevel}),
	define[Machine](GroupVersion, "machines", Kind{Since: NodePoolsLevel}),
}

// internalKinds are stored but not served by the API. They do not appear in repositories, plans or commands.
var internalKinds = []Kind{
	define[JoinToken](GroupVersion, "jointokens", Kind{}),
	define[Authority](GroupVersion, "authorities", Kind{}),
	define[LastGood](GroupVersion, "lastgoods", Kind{Namespaced: true, Since: volumesLevel}),
	define[JobResult](GroupVersion, "jobresults", Kind{Namespaced: true, Since: workloadsLevel}),
	// The API serves each CustomObject as its custom kind.
	define[CustomObject](GroupVersion, "customobjects", Kind{
		Namespaced: true,
		Declarable: true,
		Since:      workloadsLevel,
	}),
	define[UserToken](GroupVersion, "usertokens", Kind{Since: workloadsLevel}),
	define[SignOut](GroupVersion, "signouts", Kind{Since: HealthLevel}),
	define[Certificate](GroupVersion, "certificates", Kind{Namespaced: true, Since: ingressLevel}),
	define[CertificateAccount](GroupVersion, "certificateaccounts", Kind{Since: ingressLevel}),
	define[GitReference](GroupVersion, "gitreferences", Kind{Since: repositoryLevel}),
	define[GitPack](GroupVersion, "gitpacks", Kind{Since: repositoryLevel}),
	define[RemotePins](GroupVersion, "remotepins", Kind{Since: RemoteLevel}),
	define[RemotePart](GroupVersion, "remoteparts", Kind{Since: RemoteLevel, NoFeed: true}),
	define[UsageCheckpoint](GroupVersion, "usagecheckpoints", Kind{
		Namespaced: true,
		Since:      vpaapi.Tool.Since,
		NoFeed:     true,
	}),
	define[RevisionPlan](GroupVersion, "revisionplans", Kind{Since: plansLevel, NoFeed: true}),
	define[AlertRecord](GroupVersion, "alertrecords", Kind{Since: HealthLevel, NoFeed: true}),
}

// gatewayCategory is kubectl's category for all kinds of the Gateway API.
const gatewayCategory = "gateway-api"

var (
	admission = admissionv1.SchemeGroupVersion
	core      = corev1.SchemeGroupVersion
	apps      = appsv1.SchemeGroupVersion
	batch     = batchv1.SchemeGroupVersion
	gateway   = schema.GroupVersion(gatewayv1.GroupVersion)
)

// define returns k as the kind whose objects have the type T. The kind has the name of that type.
func define[T any, P interface {
	*T
	Object
}](version schema.GroupVersion, resource string, k Kind) Kind {
	k.GroupVersionKind = version.WithKind(reflect.TypeFor[T]().Name())
	k.Resource = resource
	k.New = func() Object { return P(new(T)) }
	return k
}

func addonKind(k *addon.Kind) Kind {
	kind := Kind{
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
	if k.RequiredLevel != nil {
		kind.RequiredLevel = func(obj Object) int { return k.RequiredLevel(obj) }
	}
	return kind
}
