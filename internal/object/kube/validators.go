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

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// validators validate one kind: create and update take Kubernetes' internal type, and strict takes the stored type.
type validators struct {
	create func(obj runtime.Object) field.ErrorList
	update func(obj, old runtime.Object) field.ErrorList
	strict func(obj object.Object) field.ErrorList
}

var validatorsByType = map[reflect.Type]validators{
	reflect.TypeFor[*corev1.Namespace](): {
		create: onCreate(corevalidation.ValidateNamespace),
		update: onUpdate(corevalidation.ValidateNamespaceUpdate),
		strict: strictFor(strictNamespace),
	},
	reflect.TypeFor[*corev1.ConfigMap](): {
		create: onCreate(corevalidation.ValidateConfigMap),
		update: onUpdate(corevalidation.ValidateConfigMapUpdate),
		strict: strictFor(strictMeta[*corev1.ConfigMap]),
	},
	reflect.TypeFor[*corev1.Secret](): {
		create: onCreate(corevalidation.ValidateSecret),
		update: onUpdate(corevalidation.ValidateSecretUpdate),
		strict: strictFor(strictMeta[*corev1.Secret]),
	},
	reflect.TypeFor[*corev1.ServiceAccount](): {
		create: onCreate(corevalidation.ValidateServiceAccount),
		update: onUpdate(corevalidation.ValidateServiceAccountUpdate),
		strict: strictFor(strictMeta[*corev1.ServiceAccount]),
	},
	reflect.TypeFor[*corev1.Service](): {
		create: onCreate(validateServiceCreate),
		update: onUpdate(validateServiceUpdate),
		strict: strictFor(strictService),
	},
	reflect.TypeFor[*corev1.Pod](): {
		create: onCreate(validatePodCreate),
		update: onUpdate(validatePodUpdate),
		strict: strictFor(strictPod),
	},
	reflect.TypeFor[*appsv1.ReplicaSet](): {
		create: onCreate(validateReplicaSetCreate),
		update: onUpdate(validateReplicaSetUpdate),
		strict: strictFor(strictReplicaSet),
	},
	reflect.TypeFor[*appsv1.Deployment](): {
		create: onCreate(validateDeploymentCreate),
		update: onUpdate(validateDeploymentUpdate),
		strict: strictFor(strictDeployment),
	},
	reflect.TypeFor[*appsv1.StatefulSet](): {
		create: onCreate(validateStatefulSetCreate),
		update: onUpdate(validateStatefulSetUpdate),
		strict: strictFor(strictStatefulSet),
	},
	reflect.TypeFor[*discoveryv1.EndpointSlice](): {
		create: onCreate(discoveryvalidation.ValidateEndpointSliceCreate),
		update: onUpdate(discoveryvalidation.ValidateEndpointSliceUpdate),
		strict: strictFor(strictEndpointSlice),
	},
	reflect.TypeFor[*networkingv1.NetworkPolicy](): {
		create: onCreate(validateNetworkPolicyCreate),
		update: onUpdate(validateNetworkPolicyUpdate),
		strict: strictFor(strictNetworkPolicy),
	},
	reflect.TypeFor[*networkingv1.IngressClass](): {
		create: onCreate(networkingvalidation.ValidateIngressClass),
		update: onUpdate(networkingvalidation.ValidateIngressClassUpdate),
		strict: strictFor(strictIngressClass),
	},
	reflect.TypeFor[*networkingv1.Ingress](): {
		create: onCreate(validateIngressCreate),
		update: onUpdate(networkingvalidation.ValidateIngressUpdate),
		strict: strictFor(strictMeta[*networkingv1.Ingress]),
	},
	reflect.TypeFor[*gatewayv1.GatewayClass]():   {create: onCreate(validateGatewayClassCreate)},
	reflect.TypeFor[*gatewayv1.Gateway]():        {create: onCreate(validateGatewayCreate)},
	reflect.TypeFor[*gatewayv1.HTTPRoute]():      {create: onCreate(validateRouteCreate[*gatewayv1.HTTPRoute])},
	reflect.TypeFor[*gatewayv1.GRPCRoute]():      {create: onCreate(validateGRPCRouteCreate)},
	reflect.TypeFor[*gatewayv1.ReferenceGrant](): {create: onCreate(validateGrantCreate)},
	reflect.TypeFor[*corev1.Node](): {
		create: onCreate(validateDeclaredNodeCreate),
		update: onUpdate(corevalidation.ValidateNodeUpdate),
	},
	reflect.TypeFor[*policyv1.PodDisruptionBudget](): {
		create: onCreate(validateBudgetCreate),
		update: onUpdate(validateBudgetUpdate),
		strict: strictFor(strictMeta[*policyv1.PodDisruptionBudget]),
	},
	reflect.TypeFor[*storagev1.StorageClass](): {
		create: onCreate(storagevalidation.ValidateStorageClass),
		update: onUpdate(storagevalidation.ValidateStorageClassUpdate),
		strict: strictFor(strictStorageClass),
	},
	reflect.TypeFor[*corev1.PersistentVolume](): {
		create: onCreate(validateVolumeCreate),
		update: onUpdate(validateVolumeUpdate),
	},
	reflect.TypeFor[*corev1.PersistentVolumeClaim](): {
		create: onCreate(validateClaimCreate),
		update: onUpdate(validateClaimUpdate),
		strict: strictFor(strictClaim),
	},
	reflect.TypeFor[*appsv1.DaemonSet](): {
		create: onCreate(validateDaemonSetCreate),
		update: onUpdate(validateDaemonSetUpdate),
		strict: strictFor(strictDaemonSet),
	},
	reflect.TypeFor[*corev1.ReplicationController](): {
		create: onCreate(validateReplicationControllerCreate),
		update: onUpdate(validateReplicationControllerUpdate),
		strict: strictFor(strictReplicationController),
	},
	reflect.TypeFor[*batchv1.Job](): {
		create: onCreate(validateJobCreate),
		update: onUpdate(validateJobUpdate),
		strict: strictFor(strictJob),
	},
	reflect.TypeFor[*batchv1.CronJob](): {
		create: onCreate(validateCronJobCreate),
		update: onUpdate(validateCronJobUpdate),
		strict: strictFor(strictCronJob),
	},
	reflect.TypeFor[*autoscalingv2.HorizontalPodAutoscaler](): {
		create: onCreate(validateAutoscalerCreate),
		update: onUpdate(validateAutoscalerUpdate),
		strict: strictFor(strictAutoscaler),
	},
	reflect.TypeFor[*schedulingv1.PriorityClass](): {
		create: onCreate(validatePriorityClassCreate),
		strict: strictFor(strictMeta[*schedulingv1.PriorityClass]),
	},
	reflect.TypeFor[*nodev1.RuntimeClass](): {
		create: onCreate(validateRuntimeClassCreate),
		strict: strictFor(strictMeta[*nodev1.RuntimeClass]),
	},
	reflect.TypeFor[*corev1.ResourceQuota](): {
		create: onCreate(validateQuotaCreate),
		strict: strictFor(strictMeta[*corev1.ResourceQuota]),
	},
	reflect.TypeFor[*corev1.LimitRange](): {
		create: onCreate(validateLimitRangeCreate),
		strict: strictFor(strictLimitRange),
	},
	reflect.TypeFor[*endpoints]():          endpointsValidators,
	reflect.TypeFor[*corev1.PodTemplate](): podTemplateValidators,

	reflect.TypeFor[*rbacv1.Role]():               roleValidators,
	reflect.TypeFor[*rbacv1.ClusterRole]():        clusterRoleValidators,
	reflect.TypeFor[*rbacv1.RoleBinding]():        roleBindingValidators,
	reflect.TypeFor[*rbacv1.ClusterRoleBinding](): clusterRoleBindingValidators,

	reflect.TypeFor[*admissionv1.MutatingWebhookConfiguration](): {
		create: onCreate(validateMutatingWebhooksCreate),
	},
	reflect.TypeFor[*admissionv1.ValidatingWebhookConfiguration](): {
		create: onCreate(validateValidatingWebhooksCreate),
	},
	reflect.TypeFor[*admissionv1.ValidatingAdmissionPolicy]():        policyValidators,
	reflect.TypeFor[*admissionv1.ValidatingAdmissionPolicyBinding](): bindingValidators,

	reflect.TypeFor[*object.Definition](): {create: onCreate(validateDefinitionCreate)},
	reflect.TypeFor[*object.Cluster]():    {create: onCreate(validateCluster), update: onUpdate(validateClusterUpdate)},
}

func validatorsFor(obj object.Object) validators { return validatorsByType[reflect.TypeOf(obj)] }

// onCreate, onUpdate and strictFor adapt a typed validation function to the signatures in validators.
func onCreate[T runtime.Object](rule func(T) field.ErrorList) func(runtime.Object) field.ErrorList {
	return func(obj runtime.Object) field.ErrorList { return rule(obj.(T)) }
}

func onUpdate[T runtime.Object](rule func(obj, old T) field.ErrorList) func(obj, old runtime.Object) field.ErrorList {
	return func(obj, old runtime.Object) field.ErrorList { return rule(obj.(T), old.(T)) }
}

func strictFor[T object.Object](rule func(T) field.ErrorList) func(object.Object) field.ErrorList {
	return func(obj object.Object) field.ErrorList { return rule(obj.(T)) }
}

// The functions below do the same as the strategies in Kubernetes' registry, which cannot be imported without its
// storage.

func validatePodCreate(p *core.Pod) field.ErrorList {
	setDefaultAccount(p)
	opts := pod.GetValidationOptionsFromPodSpecAndMeta(&p.Spec, nil, &p.ObjectMeta, nil)
	opts.ResourceIsPod = true
	return corevalidation.ValidatePodCreate(p, opts)
}

func validatePodUpdate(p, old *core.Pod) field.ErrorList {
	setDefaultAccount(p)
	setDefaultAccount(old)
	opts := pod.GetValidationOptionsFromPodSpecAndMeta(&p.Spec, &old.Spec, &p.ObjectMeta, &old.ObjectMeta)
	opts.ResourceIsPod = true
	return corevalidation.ValidatePodUpdate(p, old, opts)
}

func validateReplicaSetCreate(rs *apps.ReplicaSet) field.ErrorList {
	return appsvalidation.ValidateReplicaSet(rs, pod.GetValidationOptionsFromPodTemplate(&rs.Spec.Template, nil))
}

func validateReplicaSetUpdate(rs, old *apps.ReplicaSet) field.ErrorList {
	opts := pod.GetValidationOptionsFromPodTemplate(&rs.Spec.Template, &old.Spec.Template)
	return appsvalidation.ValidateReplicaSetUpdate(rs, old, opts)
}

func validateDeploymentCreate(d *apps.Deployment) field.ErrorList {
	return appsvalidation.ValidateDeployment(d, pod.GetValidationOptionsFromPodTemplate(&d.Spec.Template, nil))
}

func validateDeploymentUpdate(d, old *apps.Deployment) field.ErrorList {
	opts := pod.GetValidationOptionsFromPodTemplate(&d.Spec.Template, &old.Spec.Template)
	return appsvalidation.ValidateDeploymentUpdate(d, old, opts)
}

func validateNetworkPolicyCreate(p *networking.NetworkPolicy) field.ErrorList {
	return networkingvalidation.ValidateNetworkPolicy(p, networkingvalidation.ValidationOptionsForNetworking(p, nil))
}

func validateNetworkPolicyUpdate(p, old *networking.NetworkPolicy) field.ErrorList {
	options := networkingvalidation.ValidationOptionsForNetworking(p, old)
	return networkingvalidation.ValidateNetworkPolicyUpdate(p, old, options)
}

func validateBudgetCreate(b *policy.PodDisruptionBudget) field.ErrorList {
	metadata := field.NewPath("metadata")
	errs := corevalidation.ValidateObjectMeta(&b.ObjectMeta, true, corevalidation.ValidatePodName, metadata)
	options := policyvalidation.PodDisruptionBudgetValidationOptions{}
	return append(errs, policyvalidation.ValidatePodDisruptionBudget(b, options)...)
}

func validateBudgetUpdate(b, old *policy.PodDisruptionBudget) field.ErrorList {
	errs := corevalidation.ValidateObjectMetaUpdate(&b.ObjectMeta, &old.ObjectMeta, field.NewPath("metadata"))
	return append(errs, validateBudgetCreate(b)...)
}

// validateNodeCreate also rejects the labels, annotations and taints that a repository may not declare. Updates skip
// this check, because agents and servers write these fields.
func validateNodeCreate(n *core.Node) field.ErrorList {
	errs := corevalidation.ValidateNode(n)
	errs = append(errs, validateReservedKeys(field.NewPath("metadata"), n.Labels, n.Annotations)...)
	for _, label := range agentLabels {
		if _, declared := n.Labels[label]; declared {
			at := field.NewPath("metadata", "labels").Key(label)
			errs = append(errs, field.Forbidden(at, "is set by the node's agent: remove it"))
		}
	}
	for i, taint := range n.Spec.Taints {
		if strings.HasPrefix(taint.Key, lifecycleTaintPrefix) && taint.Key != corev1.TaintNodeOutOfService {
			errs = append(errs, field.Forbidden(field.NewPath("spec", "taints").Index(i).Child("key"),
				"taints under "+lifecycleTaintPrefix+" are managed by the cluster: use another key, or "+
					corev1.TaintNodeOutOfService+" if the node is permanently shut down"))
		}
	}
	return errs
}

// agentLabels are the labels that an agent sets whenever it registers.
var agentLabels = []string{corev1.LabelHostname, corev1.LabelOSStable, corev1.LabelArchStable}

const lifecycleTaintPrefix = "node.kubernetes.io/"
