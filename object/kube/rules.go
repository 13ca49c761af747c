package kube

import (
	"reflect"
	"strings"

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
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/apis/apps"
	appsvalidation "k8s.io/kubernetes/pkg/apis/apps/validation"
	"k8s.io/kubernetes/pkg/apis/core"
	corevalidation "k8s.io/kubernetes/pkg/apis/core/validation"
	discoveryvalidation "k8s.io/kubernetes/pkg/apis/discovery/validation"
	"k8s.io/kubernetes/pkg/apis/networking"
	networkingvalidation "k8s.io/kubernetes/pkg/apis/networking/validation"
	"k8s.io/kubernetes/pkg/apis/policy"
	policyvalidation "k8s.io/kubernetes/pkg/apis/policy/validation"
	storagevalidation "k8s.io/kubernetes/pkg/apis/storage/validation"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// rules validate one kind: create and update take Kubernetes' internal type, strict the stored one.
type rules struct {
	create func(obj runtime.Object) field.ErrorList
	update func(obj, old runtime.Object) field.ErrorList
	strict func(obj object.Object) field.ErrorList
}

var rulesByType = map[reflect.Type]rules{
	reflect.TypeFor[*corev1.Namespace](): {
		create: only(corevalidation.ValidateNamespace),
		update: pair(corevalidation.ValidateNamespaceUpdate),
		strict: ofType(strictMeta[*corev1.Namespace]),
	},
	reflect.TypeFor[*corev1.ConfigMap](): {
		create: only(corevalidation.ValidateConfigMap),
		update: pair(corevalidation.ValidateConfigMapUpdate),
		strict: ofType(strictMeta[*corev1.ConfigMap]),
	},
	reflect.TypeFor[*corev1.Secret](): {
		create: only(corevalidation.ValidateSecret),
		update: pair(corevalidation.ValidateSecretUpdate),
		strict: ofType(strictMeta[*corev1.Secret]),
	},
	reflect.TypeFor[*corev1.ServiceAccount](): {
		create: only(corevalidation.ValidateServiceAccount),
		update: pair(corevalidation.ValidateServiceAccountUpdate),
		strict: ofType(strictMeta[*corev1.ServiceAccount]),
	},
	reflect.TypeFor[*corev1.Service](): {
		create: only(createService),
		update: pair(updateService),
		strict: ofType(strictService),
	},
	reflect.TypeFor[*corev1.Pod](): {
		create: only(createPod),
		update: pair(updatePod),
		strict: ofType(strictPod),
	},
	reflect.TypeFor[*appsv1.ReplicaSet](): {
		create: only(createReplicaSet),
		update: pair(updateReplicaSet),
		strict: ofType(strictReplicaSet),
	},
	reflect.TypeFor[*appsv1.Deployment](): {
		create: only(createDeployment),
		update: pair(updateDeployment),
		strict: ofType(strictDeployment),
	},
	reflect.TypeFor[*appsv1.StatefulSet](): {
		create: only(createStatefulSet),
		update: pair(updateStatefulSet),
		strict: ofType(strictStatefulSet),
	},
	reflect.TypeFor[*discoveryv1.EndpointSlice](): {
		create: only(discoveryvalidation.ValidateEndpointSliceCreate),
		update: pair(discoveryvalidation.ValidateEndpointSliceUpdate),
		strict: ofType(strictEndpointSlice),
	},
	reflect.TypeFor[*networkingv1.NetworkPolicy](): {
		create: only(createNetworkPolicy),
		update: pair(updateNetworkPolicy),
		strict: ofType(strictMeta[*networkingv1.NetworkPolicy]),
	},
	reflect.TypeFor[*networkingv1.IngressClass](): {
		create: only(networkingvalidation.ValidateIngressClass),
		update: pair(networkingvalidation.ValidateIngressClassUpdate),
		strict: ofType(strictIngressClass),
	},
	reflect.TypeFor[*networkingv1.Ingress](): {
		create: only(createIngress),
		update: pair(networkingvalidation.ValidateIngressUpdate),
		strict: ofType(strictMeta[*networkingv1.Ingress]),
	},
	reflect.TypeFor[*gatewayv1.GatewayClass]():   {create: only(createGatewayClass)},
	reflect.TypeFor[*gatewayv1.Gateway]():        {create: only(createGateway)},
	reflect.TypeFor[*gatewayv1.HTTPRoute]():      {create: only(createRoute[*gatewayv1.HTTPRoute])},
	reflect.TypeFor[*gatewayv1.GRPCRoute]():      {create: only(createGRPCRoute)},
	reflect.TypeFor[*gatewayv1.ReferenceGrant](): {create: only(createGrant)},
	reflect.TypeFor[*corev1.Node](): {
		create: only(createDeclaredNode),
		update: pair(corevalidation.ValidateNodeUpdate),
	},
	reflect.TypeFor[*policyv1.PodDisruptionBudget](): {
		create: only(createBudget),
		update: pair(updateBudget),
		strict: ofType(strictMeta[*policyv1.PodDisruptionBudget]),
	},
	reflect.TypeFor[*storagev1.StorageClass](): {
		create: only(storagevalidation.ValidateStorageClass),
		update: pair(storagevalidation.ValidateStorageClassUpdate),
		strict: ofType(strictStorageClass),
	},
	reflect.TypeFor[*corev1.PersistentVolume](): {
		create: only(createVolume),
		update: pair(updateVolume),
	},
	reflect.TypeFor[*corev1.PersistentVolumeClaim](): {
		create: only(createClaim),
		update: pair(updateClaim),
	},
	reflect.TypeFor[*appsv1.DaemonSet](): {
		create: only(createDaemonSet),
		update: pair(updateDaemonSet),
		strict: ofType(strictDaemonSet),
	},
	reflect.TypeFor[*corev1.ReplicationController](): {
		create: only(createReplicationController),
		update: pair(updateReplicationController),
		strict: ofType(strictReplicationController),
	},
	reflect.TypeFor[*batchv1.Job](): {
		create: only(createJob),
		update: pair(updateJob),
		strict: ofType(strictJob),
	},
	reflect.TypeFor[*batchv1.CronJob](): {
		create: only(createCronJob),
		update: pair(updateCronJob),
		strict: ofType(strictCronJob),
	},
	reflect.TypeFor[*autoscalingv2.HorizontalPodAutoscaler](): {
		create: only(createAutoscaler),
		update: pair(updateAutoscaler),
		strict: ofType(strictAutoscaler),
	},
	reflect.TypeFor[*schedulingv1.PriorityClass](): {
		create: only(createPriorityClass),
		strict: ofType(strictMeta[*schedulingv1.PriorityClass]),
	},
	reflect.TypeFor[*nodev1.RuntimeClass](): {
		create: only(createRuntimeClass),
		strict: ofType(strictMeta[*nodev1.RuntimeClass]),
	},
	reflect.TypeFor[*corev1.ResourceQuota](): {
		create: only(createQuota),
		strict: ofType(strictMeta[*corev1.ResourceQuota]),
	},
	reflect.TypeFor[*corev1.LimitRange](): {
		create: only(createLimitRange),
		strict: ofType(strictLimitRange),
	},
	reflect.TypeFor[*rbacv1.Role]():               roleRules,
	reflect.TypeFor[*rbacv1.ClusterRole]():        clusterRoleRules,
	reflect.TypeFor[*rbacv1.RoleBinding]():        roleBindingRules,
	reflect.TypeFor[*rbacv1.ClusterRoleBinding](): clusterRoleBindingRules,

	reflect.TypeFor[*admissionv1.MutatingWebhookConfiguration]():   {create: only(createMutatingWebhooks)},
	reflect.TypeFor[*admissionv1.ValidatingWebhookConfiguration](): {create: only(createValidatingWebhooks)},

	reflect.TypeFor[*object.Definition](): {create: only(createDefinition)},
	reflect.TypeFor[*object.Cluster]():    {create: only(validateCluster), update: pair(updateCluster)},
}

func rulesFor(obj object.Object) rules { return rulesByType[reflect.TypeOf(obj)] }

// only, pair and ofType adapt a rule for one type to the table of all rules.
func only[T runtime.Object](rule func(T) field.ErrorList) func(runtime.Object) field.ErrorList {
	return func(obj runtime.Object) field.ErrorList { return rule(obj.(T)) }
}

func pair[T runtime.Object](rule func(obj, old T) field.ErrorList) func(obj, old runtime.Object) field.ErrorList {
	return func(obj, old runtime.Object) field.ErrorList { return rule(obj.(T), old.(T)) }
}

func ofType[T object.Object](rule func(T) field.ErrorList) func(object.Object) field.ErrorList {
	return func(obj object.Object) field.ErrorList { return rule(obj.(T)) }
}

// The functions below do the same as the strategies in Kubernetes' registry, which cannot be imported without its
// storage.

func createPod(p *core.Pod) field.ErrorList {
	nameAccount(p)
	opts := pod.GetValidationOptionsFromPodSpecAndMeta(&p.Spec, nil, &p.ObjectMeta, nil)
	opts.ResourceIsPod = true
	return corevalidation.ValidatePodCreate(p, opts)
}

func updatePod(p, old *core.Pod) field.ErrorList {
	nameAccount(p)
	nameAccount(old)
	opts := pod.GetValidationOptionsFromPodSpecAndMeta(&p.Spec, &old.Spec, &p.ObjectMeta, &old.ObjectMeta)
	opts.ResourceIsPod = true
	return corevalidation.ValidatePodUpdate(p, old, opts)
}

func createReplicaSet(rs *apps.ReplicaSet) field.ErrorList {
	return appsvalidation.ValidateReplicaSet(rs, pod.GetValidationOptionsFromPodTemplate(&rs.Spec.Template, nil))
}

func updateReplicaSet(rs, old *apps.ReplicaSet) field.ErrorList {
	opts := pod.GetValidationOptionsFromPodTemplate(&rs.Spec.Template, &old.Spec.Template)
	return appsvalidation.ValidateReplicaSetUpdate(rs, old, opts)
}

func createDeployment(d *apps.Deployment) field.ErrorList {
	return appsvalidation.ValidateDeployment(d, pod.GetValidationOptionsFromPodTemplate(&d.Spec.Template, nil))
}

func updateDeployment(d, old *apps.Deployment) field.ErrorList {
	opts := pod.GetValidationOptionsFromPodTemplate(&d.Spec.Template, &old.Spec.Template)
	return appsvalidation.ValidateDeploymentUpdate(d, old, opts)
}

func createNetworkPolicy(p *networking.NetworkPolicy) field.ErrorList {
	return networkingvalidation.ValidateNetworkPolicy(p, networkingvalidation.ValidationOptionsForNetworking(p, nil))
}

func updateNetworkPolicy(p, old *networking.NetworkPolicy) field.ErrorList {
	options := networkingvalidation.ValidationOptionsForNetworking(p, old)
	return networkingvalidation.ValidateNetworkPolicyUpdate(p, old, options)
}

func createBudget(b *policy.PodDisruptionBudget) field.ErrorList {
	metadata := field.NewPath("metadata")
	errs := corevalidation.ValidateObjectMeta(&b.ObjectMeta, true, corevalidation.ValidatePodName, metadata)
	options := policyvalidation.PodDisruptionBudgetValidationOptions{}
	return append(errs, policyvalidation.ValidatePodDisruptionBudget(b, options)...)
}

func updateBudget(b, old *policy.PodDisruptionBudget) field.ErrorList {
	errs := corevalidation.ValidateObjectMetaUpdate(&b.ObjectMeta, &old.ObjectMeta, field.NewPath("metadata"))
	return append(errs, createBudget(b)...)
}

// createNode also refuses what a repository may not declare. Updates cannot be checked for that, because agents and
// servers write these fields.
func createNode(n *core.Node) field.ErrorList {
	errs := append(corevalidation.ValidateNode(n), reservedKeys(field.NewPath("metadata"), n.Labels, n.Annotations)...)
	for _, label := range agentLabels {
		if _, declared := n.Labels[label]; declared {
			at := field.NewPath("metadata", "labels").Key(label)
			errs = append(errs, field.Forbidden(at, "is what the node's agent says of its machine: remove it"))
		}
	}
	for i, taint := range n.Spec.Taints {
		if strings.HasPrefix(taint.Key, lifeTaintPrefix) && taint.Key != corev1.TaintNodeOutOfService {
			errs = append(errs, field.Forbidden(field.NewPath("spec", "taints").Index(i).Child("key"),
				"taints under "+lifeTaintPrefix+" say what the cluster finds out about a node: use another key, or "+
					corev1.TaintNodeOutOfService+" if the machine is off for good"))
		}
	}
	return errs
}

// agentLabels are the labels that an agent sets whenever it registers.
var agentLabels = []string{corev1.LabelHostname, corev1.LabelOSStable, corev1.LabelArchStable}

const lifeTaintPrefix = "node.kubernetes.io/"
