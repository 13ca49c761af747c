package cli

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const accessReviewPath = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"

type probingKey struct{}

// probing returns a context for reads that a command can do without. The client first asks whether the user may make
// them, and refuses them itself if not. So the audit log has only refusals of what the user asked for.
func probing(ctx context.Context) context.Context { return context.WithValue(ctx, probingKey{}, true) }

// listsAll remembers whether the user may list everything, which saves a review for each list.
type listsAll struct {
	once    sync.Once
	allowed bool
	err     error
}

// checkProbe returns a refusal if r is a probe that the server would refuse.
func (c *client) checkProbe(ctx context.Context, r request) error {
	if ctx.Value(probingKey{}) == nil || r.method != "" {
		return nil
	}
	asked := accessOf(r)
	if asked.ResourceAttributes == nil || asked.ResourceAttributes.Verb == "list" {
		all := &c.listsAll
		all.once.Do(func() {
			everything := &authorizationv1.ResourceAttributes{Verb: "list", Group: "*", Resource: "*"}
			all.allowed, all.err = c.may(ctx, accessSpec{ResourceAttributes: everything})
		})
		if all.allowed || all.err != nil {
			return all.err
		}
	}
	if allowed, err := c.may(ctx, asked); allowed || err != nil {
		return err
	}
	why := "you may not " + accessText(asked)
	return failure{code: http.StatusForbidden, status: metav1.Status{Message: why}, text: why}
}

type accessSpec = authorizationv1.SelfSubjectAccessReviewSpec

// may reports whether the user has an access. If the server does not say, it reports true, so that the request itself
// decides. It fails only if that request would fail, too: no server answers, or the credentials are not accepted.
func (c *client) may(ctx context.Context, asked accessSpec) (bool, error) {
	var answer struct {
		Status struct {
			Allowed *bool `json:"allowed"`
		} `json:"status"`
	}
	review := authorizationv1.SelfSubjectAccessReview{Spec: asked}
	err := c.get(ctx, request{method: http.MethodPost, path: accessReviewPath, body: review}, &answer)
	if err != nil && (isUnavailable(err) || hasCode(err, http.StatusUnauthorized)) {
		return false, err
	}
	return answer.Status.Allowed == nil || *answer.Status.Allowed, nil
}

// accessOf returns the access that a read needs. It is the reverse of pathOf.
func accessOf(r request) accessSpec {
	asked := &authorizationv1.ResourceAttributes{Verb: "get"}
	parts := strings.Split(strings.TrimPrefix(r.path, "/"), "/")
	switch {
	case parts[0] == "api" && len(parts) > 2:
		parts = parts[2:]
	case parts[0] == "apis" && len(parts) > 3:
		asked.Group, parts = parts[1], parts[3:]
	default:
		return accessSpec{NonResourceAttributes: &authorizationv1.NonResourceAttributes{Verb: "get", Path: r.path}}
	}
	if parts[0] == "namespaces" && len(parts) > 2 {
		asked.Namespace, parts = parts[1], parts[2:]
	}
	parts = append(parts, "", "")
	asked.Resource = parts[0]
	asked.Name = parts[1]
	asked.Subresource = parts[2]
	if asked.Name == "" {
		asked.Verb = "list"
		if name, ok := strings.CutPrefix(r.query.Get("fieldSelector"), "metadata.name="); ok {
			asked.Name, _, _ = strings.Cut(name, ",")
		}
	}
	return accessSpec{ResourceAttributes: asked}
}

// accessText returns an access in words, such as "list events in namespace shop".
func accessText(asked accessSpec) string {
	on := asked.ResourceAttributes
	if on == nil {
		return "get " + asked.NonResourceAttributes.Path
	}
	where := "the whole cluster"
	if on.Namespace != "" {
		where = "namespace " + on.Namespace
	}
	return fmt.Sprintf("%s %s in %s", on.Verb, strings.TrimSuffix(on.Resource+"/"+on.Subresource, "/"), where)
}
