package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/api/accounts"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// mountedTokenLife is the lifetime of the token that containers get without asking. As in Kubernetes, it is long: many
// programs read their token only once, and a program must not lose the API because its node's agent is down.
const mountedTokenLife = 365 * 24 * time.Hour

// nodeTokens issues new tokens for Pods that are bound to the calling node.
func (a *API) nodeTokens(ctx context.Context, id Identity, req link.TokensRequest) (link.TokensResponse, error) {
	if err := checkOwnNode(id, req.Node); err != nil {
		return link.TokensResponse{}, err
	}
	if a.AccountKeys == nil {
		return link.TokensResponse{}, notFound(link.PathTokens)
	}
	view := a.Store.View()
	unknown := func(ref link.PodRef) bool {
		_, _, err := tokenHolder(view, req.Node, ref)
		return err != nil
	}
	if slices.ContainsFunc(req.Pods, unknown) { // the node may have heard of the Pod from a server that is ahead
		if current, err := a.consistent(ctx); err == nil {
			view = current
		}
	}
	keys := a.AccountKeys()
	resp := link.TokensResponse{CA: keys.CA, Authority: keys.Mark}
	for _, ref := range req.Pods {
		tokens, err := issueTokens(view, keys, req.Node, ref)
		if err != nil {
			tokens = link.PodTokens{Refused: err.Error()}
		}
		resp.Pods = append(resp.Pods, tokens)
	}
	return resp, nil
}

// tokenHolder returns a Pod of the node, and the spec that Git declares for it. Git alone decides which account a Pod
// has, because the Pods of a rebuilt cluster come from its nodes.
func tokenHolder(view state.Reader, node string, ref link.PodRef) (*corev1.Pod, *corev1.PodSpec, error) {
	wanted, err := boundSpec(view, node, ref)
	if err != nil {
		return nil, nil, err
	}
	pod, _ := boundPod(view, node, ref)
	if metav1.GetControllerOfNoCopy(pod) == nil {
		wanted = declaredSpec(view, pod)
	}
	if account := object.AccountOf(&pod.Spec); wanted == nil || object.AccountOf(wanted) != account {
		const text = "the repository does not give the ServiceAccount %s to Pod %s/%s"
		return nil, nil, fmt.Errorf(text, account, pod.Namespace, pod.Name)
	}
	return pod, wanted, nil
}

// issueTokens signs all tokens of one Pod.
func issueTokens(view state.Reader, keys accounts.Keys, node string, ref link.PodRef) (link.PodTokens, error) {
	var tokens link.PodTokens
	pod, wanted, err := tokenHolder(view, node, ref)
	if err != nil {
		return tokens, err
	}
	binding, err := accounts.Bind(view, pod)
	if err != nil {
		return tokens, err
	}
	now := time.Now()
	if object.MountsAccount(pod) && ptr.Deref(wanted.AutomountServiceAccountToken, true) {
		if tokens.Mounted, err = keys.Sign(binding, accounts.Issuer, now, mountedTokenLife); err != nil {
			return tokens, err
		}
	}
	for _, source := range object.ProjectedTokens(wanted) {
		token := link.Token{TokenSpec: link.SpecOf(source)}
		life := time.Duration(token.Seconds) * time.Second
		if token.Value, err = keys.Sign(binding, cmp.Or(token.Audience, accounts.Issuer), now, life); err != nil {
			return tokens, err
		}
		tokens.Projected = append(tokens.Projected, token)
	}
	return tokens, nil
}

// verifyAccount returns the claims of a service account token that is valid now for one of the audiences.
func (a *API) verifyAccount(ctx context.Context, token string, audiences []string) (*accounts.Claims, error) {
	if a.AccountKeys == nil {
		return nil, accounts.ErrForeign
	}
	claims, err := a.AccountKeys().Verify(token, audiences, time.Now())
	if err != nil {
		return nil, err
	}
	return claims, a.checkWithRefresh(ctx, claims.Bound.Check)
}

// authenticateAccount is the TokenAuthenticator for programs in Pods.
func (a *API) authenticateAccount(ctx context.Context, token string) (Identity, bool, error) {
	claims, err := a.verifyAccount(ctx, token, accounts.APIAudiences())
	if errors.Is(err, accounts.ErrForeign) {
		return Identity{}, false, nil
	}
	if err != nil {
		return Identity{}, false, err
	}
	return Identity{
		Name:           claims.Bound.User(),
		Groups:         claims.Bound.Groups(),
		ServiceAccount: true,
		Expires:        claims.Expiry.Time(),
		Revoked: func(view state.Reader) bool {
			return claims.Bound.Check(view) != nil || !a.AccountKeys().Trusts(claims.Signer)
		},
	}, true, nil
}
