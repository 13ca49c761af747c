package vpaapi

import (
	"cmp"
	"slices"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// VerticalPodAutoscaler sets the CPU and memory of a workload's Pods from their measured use.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type VerticalPodAutoscaler struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   VerticalPodAutoscalerSpec   `json:"spec"`
	Status VerticalPodAutoscalerStatus `json:"status,omitzero"`
}

// VerticalPodAutoscalerSpec names the workload, and says when and how far its Pods may change.
// +k8s:deepcopy-gen=true
type VerticalPodAutoscalerSpec struct {
	TargetRef      autoscalingv1.CrossVersionObjectReference `json:"targetRef"`
	UpdatePolicy   PodUpdatePolicy                           `json:"updatePolicy,omitzero"`
	ResourcePolicy PodResourcePolicy                         `json:"resourcePolicy,omitzero"`
	Recommenders   []RecommenderName                         `json:"recommenders,omitempty"`
}

// RecommenderName selects a recommender. There is only the default one.
type RecommenderName struct {
	Name string `json:"name"`
}

// The values of updateMode. ModeOff and ModeAuto are also the modes of a container.
const (
	ModeOff               = "Off"
	ModeInitial           = "Initial"
	ModeRecreate          = "Recreate"
	ModeAuto              = "Auto" // the former name of ModeRecreate
	ModeInPlaceOrRecreate = "InPlaceOrRecreate"
	ModeInPlace           = "InPlace"
)

// PodUpdatePolicy says how Pods get a recommendation.
// +k8s:deepcopy-gen=true
type PodUpdatePolicy struct {
	UpdateMode           string                `json:"updateMode,omitempty"`
	MinReplicas          *int32                `json:"minReplicas,omitempty"`
	EvictionRequirements []EvictionRequirement `json:"evictionRequirements,omitempty"`
	EvictAfterOOMSeconds *int32                `json:"evictAfterOOMSeconds,omitempty"`
}

// TargetHigherThanRequests is the changeRequirement for growing. The other one is for shrinking.
const TargetHigherThanRequests = "TargetHigherThanRequests"

// EvictionRequirement is met if one of the resources would change in the given direction.
// +k8s:deepcopy-gen=true
type EvictionRequirement struct {
	Resources         []corev1.ResourceName `json:"resources"`
	ChangeRequirement string                `json:"changeRequirement"`
}

// PodResourcePolicy holds the policies of containers.
// +k8s:deepcopy-gen=true
type PodResourcePolicy struct {
	ContainerPolicies []ContainerResourcePolicy `json:"containerPolicies,omitempty"`
}

const (
	// AnyContainer names the policy of the containers that have none of their own.
	AnyContainer = "*"
	// RequestsOnly is the value of controlledValues that leaves limits as they are declared.
	RequestsOnly = "RequestsOnly"
)

// ContainerResourcePolicy says which resources of a container are scaled, and within which bounds.
// +k8s:deepcopy-gen=true
type ContainerResourcePolicy struct {
	ContainerName       string                 `json:"containerName"`
	Mode                string                 `json:"mode,omitempty"`
	MinAllowed          corev1.ResourceList    `json:"minAllowed,omitempty"`
	MaxAllowed          corev1.ResourceList    `json:"maxAllowed,omitempty"`
	ControlledResources *[]corev1.ResourceName `json:"controlledResources,omitempty"` // nil means cpu and memory
	ControlledValues    string                 `json:"controlledValues,omitempty"`
	OOMBumpUpRatio      *resource.Quantity     `json:"oomBumpUpRatio,omitempty"`
	OOMMinBumpUp        *resource.Quantity     `json:"oomMinBumpUp,omitempty"`
}

// The conditions of a VerticalPodAutoscaler.
const (
	RecommendationProvided = "RecommendationProvided"
	NoPodsMatched          = "NoPodsMatched"
	// UpdateBlocked says why a running Pod does not get the recommendation. Kubernetes has no such condition.
	UpdateBlocked = "UpdateBlocked"
)

// VerticalPodAutoscalerStatus holds the recommendation.
// +k8s:deepcopy-gen=true
type VerticalPodAutoscalerStatus struct {
	Recommendation     PodRecommendation  `json:"recommendation,omitzero"`
	Conditions         []metav1.Condition `json:"conditions,omitempty"`
	ObservedGeneration int64              `json:"observedGeneration,omitempty"`
}

// PodRecommendation has an entry for each container that is scaled and has been measured.
// +k8s:deepcopy-gen=true
type PodRecommendation struct {
	ContainerRecommendations []ContainerRecommendation `json:"containerRecommendations,omitempty"`
}

// ContainerRecommendation holds the requests that a container should have, and the range in which it is left alone.
// +k8s:deepcopy-gen=true
type ContainerRecommendation struct {
	ContainerName  string              `json:"containerName"`
	Target         corev1.ResourceList `json:"target"`
	LowerBound     corev1.ResourceList `json:"lowerBound,omitempty"`
	UpperBound     corev1.ResourceList `json:"upperBound,omitempty"`
	UncappedTarget corev1.ResourceList `json:"uncappedTarget,omitempty"` // without minAllowed and maxAllowed
}

// For returns the recommendation for a container. It is empty if there is none.
func (r PodRecommendation) For(container string) ContainerRecommendation {
	for _, c := range r.ContainerRecommendations {
		if c.ContainerName == container {
			return c
		}
	}
	return ContainerRecommendation{}
}

// Mode returns the updateMode, or its default.
func (a *VerticalPodAutoscaler) Mode() string {
	return cmp.Or(a.Spec.UpdatePolicy.UpdateMode, ModeRecreate)
}

// PolicyFor returns the policy of a container. It is empty if there is none.
func (a *VerticalPodAutoscaler) PolicyFor(container string) (policy ContainerResourcePolicy) {
	for _, p := range a.Spec.ResourcePolicy.ContainerPolicies {
		if p.ContainerName == container {
			return p
		}
		if p.ContainerName == AnyContainer {
			policy = p
		}
	}
	return policy
}

// Controls reports whether the policy lets a resource be scaled.
func (p ContainerResourcePolicy) Controls(name corev1.ResourceName) bool {
	return p.Mode != ModeOff && (p.ControlledResources == nil || slices.Contains(*p.ControlledResources, name))
}

// Clamp returns the amounts of the resources that the policy controls, within its bounds.
func (p ContainerResourcePolicy) Clamp(amounts corev1.ResourceList) corev1.ResourceList {
	clamped := corev1.ResourceList{}
	for name, amount := range amounts {
		if lowest, ok := p.MinAllowed[name]; ok && amount.Cmp(lowest) < 0 {
			amount = lowest
		}
		if highest, ok := p.MaxAllowed[name]; ok && amount.Cmp(highest) > 0 {
			amount = highest
		}
		if p.Controls(name) {
			clamped[name] = amount
		}
	}
	return clamped
}

// TargetKind returns the kind that targetRef names.
func (a *VerticalPodAutoscaler) TargetKind() schema.GroupKind {
	return schema.FromAPIVersionAndKind(a.Spec.TargetRef.APIVersion, a.Spec.TargetRef.Kind).GroupKind()
}
