package client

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

type optionalReadsKey struct{}

// WithOptionalReads returns a context for optional reads, whose results a command does not depend on. The client checks
// the user's permissions first, and skips a request that would be denied. That way, the audit log shows only denials of
// requests that the user asked for.
func WithOptionalReads(ctx context.Context) context.Context {
	return context.WithValue(ctx, optionalReadsKey{}, true)
}

// listAllPermission caches whether the user may list every resource. This saves an access review per list request.
type listAllPermission struct {
	once    sync.Once
	allowed bool
	err     error
}

// checkOptionalRead returns a Forbidden error if r is an optional read that the server would deny.
func (c *Client) checkOptionalRead(ctx context.Context, r Request) error {
	if ctx.Value(optionalReadsKey{}) == nil || r.Method != "" {
		return nil
	}
	spec := requiredAccess(r)
	if spec.ResourceAttributes == nil || spec.ResourceAttributes.Verb == "list" {
		all := &c.listAllCache
		all.once.Do(func() {
			everything := &authorizationv1.ResourceAttributes{Verb: "list", Group: "*", Resource: "*"}
			all.allowed, all.err = c.isAllowed(ctx, accessSpec{ResourceAttributes: everything})
		})
		if all.allowed || all.err != nil {
			return all.err
		}
	}
	if allowed, err := c.isAllowed(ctx, spec); allowed || err != nil {
		return err
	}
	message := "you cannot " + accessText(spec)
	return apiError{code: http.StatusForbidden, status: metav1.Status{Message: message}, text: message}
}

type accessSpec = authorizationv1.SelfSubjectAccessReviewSpec

// isAllowed reports whether the user has a permission. If the review is inconclusive, it reports true and leaves the
// decision to the actual request. It returns an error only if the actual request would also fail: no server responds,
// or the credentials are not accepted.
func (c *Client) isAllowed(ctx context.Context, spec accessSpec) (bool, error) {
	var response struct {
		Status struct {
			Allowed *bool `json:"allowed"`
		} `json:"status"`
	}
	review := authorizationv1.SelfSubjectAccessReview{Spec: spec}
	err := c.Get(ctx, Request{Method: http.MethodPost, Path: accessReviewPath, Body: review}, &response)
	if err != nil && (IsUnavailable(err) || HasCode(err, http.StatusUnauthorized)) {
		return false, err
	}
	return response.Status.Allowed == nil || *response.Status.Allowed, nil
}

// requiredAccess returns the permission that a read requires. It is the inverse of Path.
func requiredAccess(r Request) accessSpec {
	spec := &authorizationv1.ResourceAttributes{Verb: "get"}
	parts := strings.Split(strings.TrimPrefix(r.Path, "/"), "/")
	switch {
	case parts[0] == "api" && len(parts) > 2:
		parts = parts[2:]
	case parts[0] == "apis" && len(parts) > 3:
		spec.Group, parts = parts[1], parts[3:]
	default:
		return accessSpec{NonResourceAttributes: &authorizationv1.NonResourceAttributes{Verb: "get", Path: r.Path}}
	}
	if parts[0] == "namespaces" && len(parts) > 2 {
		spec.Namespace, parts = parts[1], parts[2:]
	}
	parts = append(parts, "", "")
	spec.Resource = parts[0]
	spec.Name = parts[1]
	spec.Subresource = parts[2]
	if spec.Name == "" {
		spec.Verb = "list"
		if name, ok := strings.CutPrefix(r.Query.Get("fieldSelector"), "metadata.name="); ok {
			spec.Name, _, _ = strings.Cut(name, ",")
		}
	}
	return accessSpec{ResourceAttributes: spec}
}

// accessText describes a permission, such as "list events in namespace shop".
func accessText(spec accessSpec) string {
	attrs := spec.ResourceAttributes
	if attrs == nil {
		return "get " + spec.NonResourceAttributes.Path
	}
	scope := "the whole cluster"
	if attrs.Namespace != "" {
		scope = "namespace " + attrs.Namespace
	}
	return fmt.Sprintf("%s %s in %s", attrs.Verb, strings.TrimSuffix(attrs.Resource+"/"+attrs.Subresource, "/"), scope)
}
