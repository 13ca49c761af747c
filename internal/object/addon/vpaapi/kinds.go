// Package vpaapi defines VerticalPodAutoscalers: their types, validation and columns. Start at Autoscalers.
package vpaapi

import (
	_ "embed"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

//go:generate -command deepcopy-gen go run k8s.io/code-generator/cmd/deepcopy-gen@v0.37.4
//go:generate deepcopy-gen --output-file zz_generated.deepcopy.go --go-header-file ../../../../hack/boilerplate.txt .

//go:embed fields.txt
var fields string

var otherFields = strings.Fields(`memoryAggregationIntervalCount memoryAggregationIntervalSeconds startupBoost`)

// Tool holds what the kinds have in common. The other kinds of its API group are custom resources.
var Tool = addon.Tool{
	Version:     schema.GroupVersion{Group: "autoscaling.k8s.io", Version: "v1"},
	Since:       6,
	Fields:      fields,
	OtherFields: otherFields,
}

// Autoscalers describes VerticalPodAutoscalers.
var Autoscalers = addon.Kind{
	Tool:       &Tool,
	Name:       "VerticalPodAutoscaler",
	Resource:   "verticalpodautoscalers",
	ShortNames: []string{"vpa"},
	New:        func() addon.Object { return new(VerticalPodAutoscaler) },
	Validate:   validateVerticalAutoscaler,
	Cells:      cells,
	Columns: []addon.Column{
		{Name: "Mode", Description: "How Pods get the recommendation."},
		{Name: "CPU", Description: "The recommended CPU request of the first container."},
		{Name: "Mem", Description: "The recommended memory request of the first container."},
		{Name: "Provided", Description: "Whether there is a recommendation.", Live: true},
		addon.AgeColumn,
		{Name: "Blocked", Description: "Why a running Pod does not get the recommendation.", Wide: true},
	},
}

func cells(obj addon.Object) []any {
	a := obj.(*VerticalPodAutoscaler)
	target := func(name corev1.ResourceName) string {
		if all := a.Status.Recommendation.ContainerRecommendations; len(all) > 0 {
			if amount, ok := all[0].Target[name]; ok {
				return amount.String()
			}
		}
		return ""
	}
	return []any{
		a.Mode(),
		target(corev1.ResourceCPU),
		target(corev1.ResourceMemory),
		string(addon.Condition(a.Status.Conditions, RecommendationProvided).Status),
		a.CreationTimestamp,
		addon.Condition(a.Status.Conditions, UpdateBlocked).Message,
	}
}
