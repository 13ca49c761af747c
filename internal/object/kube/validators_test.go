package kube

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/kubernetes/pkg/apis/core"
)

func TestInvalidTaintIsReportedAtItsField(t *testing.T) {
	for want, taint := range map[string]core.Taint{
		"spec.taints[0].effect: Required":    {Key: "repair"},
		"spec.taints[0].effect: Unsupported": {Key: "repair", Effect: "NoExec"},
		"spec.taints[0].value: Invalid":      {Key: "repair", Value: "a b", Effect: core.TaintEffectNoExecute},
	} {
		node := &core.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
		node.Spec.Taints = []core.Taint{taint}
		wantOneError(t, want, validateNodeCreate(node), want)
	}
}
