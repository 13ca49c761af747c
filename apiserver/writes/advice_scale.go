package writes

import (
	"fmt"
	"strings"

	autoscalingv2 "k8s.io/api/autoscaling/v2"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

type autoscaler = autoscalingv2.HorizontalPodAutoscaler

// autoscalerAdvice says where to change the bounds of the autoscalers that target the object or its workload, because a
// commit that sets the replicas would be rejected. It returns "" if there is none that the caller may read.
func (write rejectedWrite) autoscalerAdvice(authz *auth.RequestAuthz) string {
	kind, workload := object.KindFor[*autoscaler](), write.trace.Chain[len(write.trace.Chain)-1]
	if _, scalable := object.Replicas(write.obj); !scalable || !state.HasKind(write.view, kind) {
		return ""
	}
	var lines []string
	for scaler := range state.List[*autoscaler](write.view, workload.Namespace) {
		target := scaler.Spec.ScaleTargetRef
		isTarget := target.Kind == workload.Kind && target.Name == workload.Name
		if !isTarget || !authz.Allows(auth.AccessToGet(kind, scaler.Namespace, scaler.Name)) {
			continue
		}
		const text = "HorizontalPodAutoscaler %s sets the replicas. Change its minReplicas (%d) or maxReplicas (%d)"
		minReplicas, maxReplicas := object.ScaleBounds(scaler)
		lines = append(lines, adviceFor(write.view, scaler), fmt.Sprintf(text, scaler.Name, minReplicas, maxReplicas))
	}
	write.patch.Spec.Replicas = nil
	if len(lines) > 0 && write.advice() != "" { // the write changes other fields, too
		lines = append(lines, write.message())
	}
	return strings.Join(lines, "\n")
}
