package kube

import (
	"sync"

	"github.com/google/cel-go/cel"
	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
	"k8s.io/apimachinery/pkg/util/version"
	apiservercel "k8s.io/apiserver/pkg/cel"
	"k8s.io/apiserver/pkg/cel/environment"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// ruleFunctions returns Kubernetes' CEL environment for rules. quantity and isQuantity are overridden to use
// podspec.ParseQuantity.
var ruleFunctions = sync.OnceValues(func() (*environment.EnvSet, error) {
	text := []*cel.Type{cel.StringType}
	return environment.MustBaseEnvSet(environment.DefaultCompatibilityVersion()).Extend(environment.VersionedOptions{
		IntroducedVersion: version.MajorMinor(1, 0),
		EnvOptions: []cel.EnvOption{ // an overload replaces the one with the same ID
			cel.Function("quantity",
				cel.Overload("string_to_quantity", text, apiservercel.QuantityType, cel.UnaryBinding(toQuantity))),
			cel.Function("isQuantity",
				cel.Overload("is_quantity_string", text, cel.BoolType, cel.UnaryBinding(isQuantity))),
		},
	})
})

func toQuantity(arg ref.Val) ref.Val {
	text, _ := arg.Value().(string) // CEL has checked the type
	q, err := podspec.ParseQuantity(text)
	if err != nil {
		return types.WrapErr(err)
	}
	return apiservercel.Quantity{Quantity: &q}
}

func isQuantity(arg ref.Val) ref.Val { return types.Bool(!types.IsError(toQuantity(arg))) }
