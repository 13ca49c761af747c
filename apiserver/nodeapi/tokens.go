package nodeapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/cluster/serviceaccount"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// mountedTokenTTL is the lifetime of the automounted service account token. As in Kubernetes, it is long: many
// programs read their token only once, and a program must not lose API access because its node's agent is down.
const mountedTokenTTL = 365 * 24 * time.Hour

// issuePodTokens issues new tokens for Pods that are bound to the calling node.
func (h *Handler) issuePodTokens(
	ctx context.Context, id auth.Identity, req nodeproto.TokensRequest,
) (nodeproto.TokensResponse, error) {
	if err := checkOwnNode(id, req.Node); err != nil {
		return nodeproto.TokensResponse{}, err
	}
	if h.AccountKeys == nil {
		return nodeproto.TokensResponse{}, respond.NotFound(nodeproto.PathTokens)
	}
	view := h.Store.View()
	unknown := func(ref nodeproto.PodRef) bool {
		_, _, err := podForToken(view, req.Node, ref)
		return err != nil
	}
	if slices.ContainsFunc(req.Pods, unknown) { // the node may have learned of the Pod from a server that is ahead
		if current, err := h.Replica.Consistent(ctx); err == nil {
			view = current
		}
	}
	keys := h.AccountKeys()
	resp := nodeproto.TokensResponse{CA: keys.CA, CAFingerprint: keys.CAFingerprint}
	for _, ref := range req.Pods {
		tokens, err := issueTokens(view, keys, req.Node, ref)
		if err != nil {
			tokens = nodeproto.PodTokens{Denied: err.Error()}
		}
		resp.Pods = append(resp.Pods, tokens)
	}
	return resp, nil
}

// podForToken returns a Pod of the node, and the spec that Git declares for it. Git alone decides which ServiceAccount
// a Pod has. The stored Pod is not trusted, because during a rebuild it may have been adopted from a node's report.
func podForToken(view state.Reader, node string, ref nodeproto.PodRef) (*corev1.Pod, *corev1.PodSpec, error) {
	pod, spec, err := declaredSpecOnNode(view, node, ref)
	if err != nil {
		return nil, nil, err
	}
	if metav1.GetControllerOfNoCopy(pod) == nil {
		spec = declaredSpec(view, pod)
	}
	if account := podspec.AccountOf(&pod.Spec); spec == nil || podspec.AccountOf(spec) != account {
		const text = "the repository does not assign ServiceAccount %s to Pod %s/%s"
		return nil, nil, fmt.Errorf(text, account, pod.Namespace, pod.Name)
	}
	return pod, spec, nil
}

// issueTokens signs all tokens of one Pod.
func issueTokens(
	view state.Reader, keys serviceaccount.Keys, node string, ref nodeproto.PodRef,
) (nodeproto.PodTokens, error) {
	var tokens nodeproto.PodTokens
	pod, spec, err := podForToken(view, node, ref)
	if err != nil {
		return tokens, err
	}
	binding, err := serviceaccount.Bind(view, pod)
	if err != nil {
		return tokens, err
	}
	now := time.Now()
	if podspec.MountsAccount(pod) && ptr.Deref(spec.AutomountServiceAccountToken, true) {
		if tokens.Mounted, err = keys.Sign(binding, serviceaccount.Issuer, now, mountedTokenTTL); err != nil {
			return tokens, err
		}
	}
	for _, source := range podspec.ProjectedTokens(spec) {
		token := nodeproto.Token{TokenSpec: nodeproto.TokenSpecOf(source)}
		ttl := time.Duration(token.Seconds) * time.Second
		if token.Value, err = keys.Sign(binding, cmp.Or(token.Audience, serviceaccount.Issuer), now, ttl); err != nil {
			return tokens, err
		}
		tokens.Projected = append(tokens.Projected, token)
	}
	return tokens, nil
}

// declaredSpec returns the spec that the repository declares for a standalone Pod, or nil.
func declaredSpec(view state.Reader, pod *corev1.Pod) *corev1.PodSpec {
	if declared := tables.DeclaredPod(view, pod); declared != nil {
		return &declared.Spec
	}
	return nil
}
