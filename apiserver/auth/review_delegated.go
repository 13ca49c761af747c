package auth

import (
	"context"
	"errors"
	"net/http"
	"slices"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/cluster/serviceaccount"
)

// delegatedReview returns the handler for a review of another user, or nil for any other request. Applications use
// these reviews to authenticate and authorize their own clients. The router has authorized the request.
func (h *ReviewHandler) delegatedReview(r *http.Request) handlerFunc {
	info, ok := request.ParsePath(r.URL.Path)
	if !ok || info.Version != "v1" || info.Key.Name != "" {
		return nil
	}
	switch resource := info.Resource + "." + info.Group; {
	case resource == "tokenreviews.authentication.k8s.io" && !info.Namespaced:
		return reviewHandler(h.tokenReview)
	case resource == "subjectaccessreviews.authorization.k8s.io" && !info.Namespaced:
		return reviewHandler(h.subjectAccessReview)
	case resource == "localsubjectaccessreviews.authorization.k8s.io" && info.Namespaced:
		return reviewHandler(h.localAccessReview)
	}
	return nil
}

func (h *ReviewHandler) tokenReview(r *http.Request, review *authenticationv1.TokenReview) error {
	if review.Spec.Token == "" {
		return apierrors.NewBadRequest("the review has no token: set spec.token")
	}
	status, err := h.reviewToken(r.Context(), review.Spec)
	switch {
	case apierrors.IsServiceUnavailable(err): // the token may be valid
		return err
	case err != nil:
		review.Status = authenticationv1.TokenReviewStatus{Error: err.Error()}
	default:
		review.Status = status
		review.Status.Authenticated = true
		review.Status.User.Groups = withAuthenticated(status.User.Groups)
	}
	review.Spec.Token = "" // clients log responses
	return nil
}

// reviewToken returns the owner of a token, and the requested audiences for which the token is valid.
func (h *ReviewHandler) reviewToken(
	ctx context.Context, spec authenticationv1.TokenReviewSpec,
) (status authenticationv1.TokenReviewStatus, err error) {
	wanted := spec.Audiences
	if len(wanted) == 0 {
		wanted = serviceaccount.APIAudiences()
	}
	claims, err := h.Authn.verifyServiceAccountToken(ctx, spec.Token, wanted)
	if err == nil {
		status.User, status.Audiences = serviceAccountUserInfo(claims), intersect(wanted, claims.Audience)
	}
	if !errors.Is(err, serviceaccount.ErrNotServiceAccountToken) {
		return status, err
	}
	status.Audiences = intersect(wanted, serviceaccount.APIAudiences())
	if len(status.Audiences) == 0 {
		return status, errors.New("only service account tokens can have an audience other than the API")
	}
	id, err := h.Authn.authenticateToken(ctx, spec.Token)
	status.User = authenticationv1.UserInfo{Username: id.Name, Groups: id.Groups}
	return status, err
}

// intersect returns the items of a that are also in b.
func intersect(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(item string) bool { return !slices.Contains(b, item) })
}

func serviceAccountUserInfo(c *serviceaccount.Claims) authenticationv1.UserInfo {
	return authenticationv1.UserInfo{
		Username: c.Bound.User(),
		UID:      string(c.Bound.Account.UID),
		Groups:   c.Bound.Groups(),
		Extra:    c.Extra(),
	}
}

func (h *ReviewHandler) subjectAccessReview(_ *http.Request, review *authorizationv1.SubjectAccessReview) (err error) {
	review.Status, err = h.reviewSubject(review.Spec)
	return err
}

// localAccessReview reports only on the namespace in its path, because the caller's permission may be limited to that
// namespace.
func (h *ReviewHandler) localAccessReview(
	r *http.Request, review *authorizationv1.LocalSubjectAccessReview,
) (err error) {
	info, _ := request.ParsePath(r.URL.Path)
	attributes := review.Spec.ResourceAttributes
	if attributes == nil || attributes.Namespace != info.Key.Namespace {
		return apierrors.NewBadRequest("spec.resourceAttributes.namespace must be the namespace of the review")
	}
	review.Status, err = h.reviewSubject(review.Spec)
	return err
}

// reviewSubject reports whether the subject of a review has the access that the review describes.
func (h *ReviewHandler) reviewSubject(
	spec authorizationv1.SubjectAccessReviewSpec,
) (status authorizationv1.SubjectAccessReviewStatus, err error) {
	if spec.User == "" && len(spec.Groups) == 0 {
		return status, apierrors.NewBadRequest("the review must set spec.user or spec.groups")
	}
	access, err := accessFromAttributes(spec.ResourceAttributes, spec.NonResourceAttributes)
	if err != nil {
		return status, err
	}
	subject := Identity{Name: spec.User, Groups: spec.Groups}
	if subject.Name == "" {
		subject.Name = "system:unknown" // only the groups count, but an identity without a name has no permissions
	}
	return h.reviewAccess(subject, access), nil
}
