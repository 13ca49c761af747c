package api

import (
	"fmt"
	"net/http"
	"strings"

	autoscalingv2 "k8s.io/api/autoscaling/v2"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

type autoscaler = autoscalingv2.HorizontalPodAutoscaler

// autoscalersOf returns the autoscalers of the workload that obj is or belongs to, as far as the caller may read them.
func (a *API) autoscalersOf(r *http.Request, view *state.Snapshot, obj object.Object) (found []*autoscaler) {
	kind, chain := object.KindFor[*autoscaler](), traceOf(view, obj).Chain
	workload := chain[len(chain)-1]
	if _, scalable := object.Replicas(obj); !scalable || !state.Has(view, kind) {
		return nil
	}
	for scaler := range state.List[*autoscaler](view, workload.Namespace) {
		target := scaler.Spec.ScaleTargetRef
		if target.Kind == workload.Kind && target.Name == workload.Name &&
			a.ticketOf(r).may(getting(kind, scaler.Namespace, scaler.Name)) {
			found = append(found, scaler)
		}
	}
	return found
}

// scaleRefusal says where to change the bounds of a workload's autoscalers, because a commit that sets its replicas
// would be rejected. It returns "" if there are no autoscalers.
func scaleRefusal(view *state.Snapshot, obj object.Object, w wish, autoscalers []*autoscaler) string {
	var lines []string
	for _, scaler := range autoscalers {
		const text = "HorizontalPodAutoscaler %s sets the replicas. There, change minReplicas (%d) or maxReplicas (%d)"
		lowest, highest := object.ScaleBounds(scaler)
		lines = append(lines, adviceFor(view, scaler), fmt.Sprintf(text, scaler.Name, lowest, highest))
	}
	w.patch.Spec.Replicas = nil
	if len(lines) > 0 && w.advice(obj, traceOf(view, obj)) != "" { // the write changes other fields, too
		lines = append(lines, refusal(view, obj, w))
	}
	return strings.Join(lines, "\n")
}
