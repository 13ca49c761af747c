package metricsapi

import (
	"context"
	"fmt"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/usage"
)

// volumeMetricsTimeout keeps a leader that hangs from failing the scrape of an agent.
const volumeMetricsTimeout = 2 * time.Second

// volumeMetrics returns the metrics of a node's volumes, or nothing without a leader. Like the metrics of containers,
// they omit the namespaces in which the caller may not list Pods.
func (h *Handler) volumeMetrics(r *http.Request, node string) []byte {
	ctx, cancel := context.WithTimeout(r.Context(), volumeMetricsTimeout)
	defer cancel()
	result, err := h.Query(ctx, usage.Query{Node: node})
	if err != nil {
		h.Log.Debug("volume metrics omitted", "node", node, "err", err)
	}
	view := h.Store.View()
	e := exposition{samples: map[string][]byte{}}
	for _, used := range result.OnNode {
		if claim := volumes.BoundClaim(view, used.Name); claim != nil && h.mayListPods(r, claim.Namespace) {
			e.addVolume(claim, used)
		}
	}
	return e.text()
}

func (e exposition) addVolume(claim *corev1.PersistentVolumeClaim, used usage.Volume) {
	labels := fmt.Sprintf("{namespace=%q,persistentvolumeclaim=%q}", claim.Namespace, claim.Name)
	e.add("kubelet_volume_stats_available_bytes", labels, float64(used.Bytes.Available))
	e.add("kubelet_volume_stats_capacity_bytes", labels, float64(used.Bytes.Capacity))
	e.add("kubelet_volume_stats_used_bytes", labels, float64(used.Bytes.Used))
	e.add("kubelet_volume_stats_inodes", labels, float64(used.Inodes.Capacity))
	e.add("kubelet_volume_stats_inodes_free", labels, float64(used.Inodes.Available))
	e.add("kubelet_volume_stats_inodes_used", labels, float64(used.Inodes.Used))
	missing := claim.Spec.Resources.Requests.Storage().Value() - claim.Status.Capacity.Storage().Value()
	e.add("mainstay_volume_resize_pending_bytes", labels, float64(max(missing, 0)))
}
