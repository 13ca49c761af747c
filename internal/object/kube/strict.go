package kube

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/distribution/reference"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	corevalidation "k8s.io/kubernetes/pkg/apis/core/validation"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// Limits on values that pass Kubernetes' validation, but would fail on a node or in Kubernetes' allocators.
const (
	// A week. Anything longer is probably a typo, and the number must fit into a time.Duration.
	maxGraceSeconds = 7 * 24 * 60 * 60
	// The largest workload that was measured, so that a typo cannot fill the store.
	maxReplicas = 100_000
	// Linux's MAX_ARG_STRLEN: the kernel refuses to start a process if any NAME=value string is longer.
	maxEnvBytes = 128 << 10
	// kube-apiserver's default --service-node-port-range.
	minNodePort, maxNodePort = 30000, 32767
)

// reservedPrefix marks Mainstay's own labels and annotations, which agents and servers trust.
const reservedPrefix = "mainstay.dev/"

// isReservedKey excludes the label of previews, because only a load knows who may set that.
func isReservedKey(key string) bool {
	return strings.HasPrefix(key, reservedPrefix) && key != object.PreviewLabel
}

const lastAppliedAdvice = "is kubectl's copy of an object, which may contain Secret values: remove it"

func strictMeta[T object.Object](obj T) field.ErrorList {
	return validateReservedKeys(field.NewPath("metadata"), obj.GetLabels(), obj.GetAnnotations())
}

func validateReservedKeys(at *field.Path, labels, annotations map[string]string) field.ErrorList {
	errs := reservedKeyErrors(at.Child("labels"), labels)
	return append(errs, reservedKeyErrors(at.Child("annotations"), annotations)...)
}

// reservedNodeLabelErrors is like reservedKeyErrors, but allows the label that chooses builders.
func reservedNodeLabelErrors(at *field.Path, labels map[string]string) field.ErrorList {
	others := maps.Clone(labels)
	delete(others, object.BuilderLabel)
	errs := reservedKeyErrors(at, others)
	if value, isSet := labels[object.BuilderLabel]; isSet && value != "true" && value != "false" {
		errs = append(errs, field.Invalid(at.Key(object.BuilderLabel), value, `must be "true" or "false"`))
	}
	return errs
}

func reservedKeyErrors(at *field.Path, keys map[string]string) (errs field.ErrorList) {
	for key := range keys {
		if isReservedKey(key) {
			detail := "keys under " + reservedPrefix + " are reserved: use another prefix"
			if key == object.RollOnConfigAnnotation {
				detail = "is only valid in the metadata of a Deployment, StatefulSet or DaemonSet: remove it"
			}
			if key == object.RunRequestedAnnotation {
				detail = "is only valid in the metadata of a CronJob: remove it"
			}
			if key == object.UsesAnnotation {
				detail = "is only valid as an annotation of a Pod or a Pod template: move it there"
			}
			if key == object.BeforeAnnotation || key == object.AfterAnnotation {
				detail = "is only valid in the metadata of a workload other than a CronJob: move it there, or remove it"
			}
			if slices.Contains(ClaimSettings, key) {
				detail = "is only valid as an annotation of a PersistentVolumeClaim or a claim template: move it there"
			}
			errs = append(errs, field.Forbidden(at.Key(key), detail))
		}
		if isKnownOption(key) {
			errs = append(errs, field.Forbidden(at.Key(key), misplacedOptionAdvice))
		}
		if key == corev1.LastAppliedConfigAnnotation {
			errs = append(errs, field.Forbidden(at.Key(key), lastAppliedAdvice))
		}
	}
	slices.SortFunc(errs, func(a, b *field.Error) int { return strings.Compare(a.Field, b.Field) })
	return errs
}

func strictPod(pod *corev1.Pod) field.ErrorList {
	errs := strictPodMeta(field.NewPath("metadata"), pod.Labels, pod.Annotations)
	errs = append(errs, strictDockerOptions(field.NewPath("metadata"), pod.Annotations, &pod.Spec)...)
	return append(errs, strictPodSpec(field.NewPath("spec"), &pod.Spec)...)
}

// strictPodMeta checks the metadata of a Pod or a Pod template.
func strictPodMeta(at *field.Path, labels, annotations map[string]string) field.ErrorList {
	const key = object.UsesAnnotation // the only reserved annotation that Pods may have
	services, isSet := annotations[key]
	if isSet || dockeropts.HasDockerOptions(annotations) {
		annotations = maps.Clone(annotations)
		maps.DeleteFunc(annotations, func(k, _ string) bool { return k == key || dockeropts.IsDockerOption(k) })
	}
	errs := validateReservedKeys(at, labels, annotations)
	for _, service := range object.SplitList(services) {
		if strings.Count(service, ".") > 1 || len(validation.IsDNS1123Subdomain(service)) > 0 {
			const detail = "must list Services as NAME or NAME.NAMESPACE, separated by commas"
			return append(errs, field.Invalid(at.Child("annotations").Key(key), services, detail))
		}
	}
	return errs
}

func strictReplicaSet(rs *appsv1.ReplicaSet) field.ErrorList {
	errs := append(strictOrderedMeta(rs, rs.Annotations), strictReplicas(rs.Spec.Replicas)...)
	return append(errs, strictTemplate(&rs.Spec.Template)...)
}

func strictDeployment(d *appsv1.Deployment) field.ErrorList {
	errs := append(strictRollingMeta(d), strictReplicas(d.Spec.Replicas)...)
	return append(errs, strictTemplate(&d.Spec.Template)...)
}

// strictRollingMeta is strictMeta for the workloads that roll out a changed template.
func strictRollingMeta(obj object.Object) field.ErrorList {
	const key = object.RollOnConfigAnnotation
	metadata := field.NewPath("metadata")
	annotations := maps.Clone(obj.GetAnnotations())
	delete(annotations, key)
	errs := strictOrderedMeta(obj, annotations)
	if value, set := obj.GetAnnotations()[key]; set && value != "true" && value != "false" {
		errs = append(errs, field.Invalid(metadata.Child("annotations").Key(key), value, `must be "true" or "false"`))
	}
	return errs
}

func strictReplicas(replicas *int32) field.ErrorList {
	if replicas == nil || *replicas <= maxReplicas {
		return nil
	}
	detail := fmt.Sprintf("must be at most %d", maxReplicas)
	return field.ErrorList{field.Invalid(field.NewPath("spec", "replicas"), *replicas, detail)}
}

func strictTemplate(template *corev1.PodTemplateSpec) field.ErrorList {
	return strictTemplateAt(field.NewPath("spec", "template"), template)
}

func strictTemplateAt(at *field.Path, template *corev1.PodTemplateSpec) field.ErrorList {
	errs := strictPodMeta(at.Child("metadata"), template.Labels, template.Annotations)
	errs = append(errs, strictDockerOptions(at.Child("metadata"), template.Annotations, &template.Spec)...)
	return append(errs, strictPodSpec(at.Child("spec"), &template.Spec)...)
}

func strictPodSpec(at *field.Path, spec *corev1.PodSpec) (errs field.ErrorList) {
	if grace := spec.TerminationGracePeriodSeconds; grace != nil && (*grace < 0 || *grace > maxGraceSeconds) {
		detail := fmt.Sprintf("must be between 0 and %d (a week)", maxGraceSeconds)
		errs = append(errs, field.Invalid(at.Child("terminationGracePeriodSeconds"), *grace, detail))
	}
	errs = append(errs, strictDNS(at, spec)...)
	errs = append(errs, strictSysctls(at, spec.SecurityContext)...)
	errs = append(errs, strictHostPaths(at, spec)...)
	errs = append(errs, strictHugePages(at, spec)...)
	errs = append(errs, strictEphemeralClaims(at, spec)...)
	for i := range spec.InitContainers {
		errs = append(errs, strictContainer(at.Child("initContainers").Index(i), spec, &spec.InitContainers[i])...)
	}
	for i := range spec.Containers {
		errs = append(errs, strictContainer(at.Child("containers").Index(i), spec, &spec.Containers[i])...)
	}
	return errs
}

// strictDNS rejects nameservers that a resolver would never query, because the cluster's nameserver takes the first
// slot.
func strictDNS(at *field.Path, spec *corev1.PodSpec) field.ErrorList {
	const limit = corevalidation.MaxDNSNameservers
	usesCluster := spec.DNSPolicy == corev1.DNSClusterFirstWithHostNet ||
		spec.DNSPolicy == corev1.DNSClusterFirst && !spec.HostNetwork
	if !usesCluster || spec.DNSConfig == nil || len(spec.DNSConfig.Nameservers) < limit {
		return nil
	}
	const format = "at most %d nameservers are used, and dnsPolicy %s adds one: list fewer, or use dnsPolicy None"
	detail := fmt.Sprintf(format, limit, spec.DNSPolicy)
	return field.ErrorList{field.Invalid(at.Child("dnsConfig", "nameservers"), len(spec.DNSConfig.Nameservers), detail)}
}

func strictContainer(at *field.Path, spec *corev1.PodSpec, c *corev1.Container) (errs field.ErrorList) {
	if c.Image != "" {
		if _, err := reference.ParseNormalizedNamed(c.Image); err != nil {
			detail := "is not a valid image: must be [registry/]name[:tag][@digest] in lower case, without a scheme"
			if strings.Contains(c.Image, "${") || strings.Contains(c.Image, "{{") {
				detail = "contains an unresolved placeholder: use the full image name"
			}
			errs = append(errs, field.Invalid(at.Child("image"), c.Image, detail))
		}
	}
	errs = append(errs, strictEnv(at.Child("env"), c.Env)...)
	errs = append(errs, strictProcess(at, c)...)
	errs = append(errs, strictResources(at.Child("resources"), c.Resources)...)
	if !spec.HostNetwork { // on the host network, no ports are forwarded
		errs = append(errs, strictHostIPs(at.Child("ports"), c.Ports)...)
	}
	return append(errs, strictMounts(at, spec, c)...)
}

func strictEnv(at *field.Path, env []corev1.EnvVar) (errs field.ErrorList) {
	seen := make(map[string]bool, len(env))
	for i, e := range env {
		if seen[e.Name] && e.Name != "" {
			errs = append(errs, field.Duplicate(at.Index(i).Child("name"), e.Name))
		}
		seen[e.Name] = true
		if size := len(e.Name) + len("=") + len(e.Value) + 1; size > maxEnvBytes {
			errs = append(errs, field.TooLong(at.Index(i).Child("value"), "", maxEnvBytes-len(e.Name)-2))
		}
	}
	return errs
}
