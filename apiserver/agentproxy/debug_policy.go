package agentproxy

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	corev1 "k8s.io/api/core/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
)

// AdmitFunc applies policies to a Pod with a new debug container. The container may start only if there are no denials.
type AdmitFunc func(
	ctx context.Context, caller auth.Identity, pod *corev1.Pod, c corev1.EphemeralContainer,
) (denials, warnings []string, err error)

// admitDebug returns an error if a policy forbids a debug container. No permission overrides a policy. The error begins
// with summary.
func (h *Handler) admitDebug(
	w http.ResponseWriter, r *http.Request, pod *corev1.Pod, c corev1.EphemeralContainer, summary string,
) error {
	if h.AdmitDebug == nil {
		return nil
	}
	denials, warnings, err := h.AdmitDebug(r.Context(), auth.CallerOf(r), pod, c)
	if err != nil {
		return fmt.Errorf("apply policies to the debug container: %w", err)
	}
	if len(denials) > 0 {
		return respond.Forbidden(summary + ":\n" + strings.Join(denials, "\n"))
	}
	for _, warning := range warnings {
		if header, err := utilnet.NewWarningHeader(299, "-", warning); err == nil {
			w.Header().Add("Warning", header)
		}
	}
	return nil
}

const debugViolation = "the Pod with this debug container violates a policy; " +
	"try --profile=baseline or --profile=restricted"
