package api

import (
	"context"
	"errors"
	"net/http"
	"slices"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/api/accounts"
	"github.com/mainstay-cluster/mainstay/state/roles"
)

// delegatedReview returns the handler for a question about somebody else, or nil if the request is none. Programs ask
// them to authenticate and authorize their own clients. The router has authorized the request.
func (a *API) delegatedReview(r *http.Request) func(http.ResponseWriter, *http.Request) error {
	at, ok := parsePath(r.URL.Path)
	if !ok || r.Method != http.MethodPost || at.version != "v1" || at.key.Name != "" {
		return nil
	}
	switch what := at.resource + "." + at.group; {
	case what == "tokenreviews.authentication.k8s.io" && !at.namespaced:
		return a.tokenReview
	case what == "subjectaccessreviews.authorization.k8s.io" && !at.namespaced:
		return a.subjectAccessReview
	case what == "localsubjectaccessreviews.authorization.k8s.io" && at.namespaced:
		return a.localAccessReview
	}
	return nil
}

func (a *API) tokenReview(w http.ResponseWriter, r *http.Request) error {
	review := &authenticationv1.TokenReview{}
	if err := decodeReview(r, review); err != nil {
		return err
	}
	if review.Spec.Token == "" {
		return apierrors.NewBadRequest("the review has no token: set spec.token")
	}
	status, err := a.ownerOf(r.Context(), review.Spec)
	switch {
	case apierrors.IsServiceUnavailable(err): // the token may be valid
		return err
	case err != nil:
		review.Status = authenticationv1.TokenReviewStatus{Error: err.Error()}
	default:
		review.Status = status
		review.Status.Authenticated = true
		if !slices.Contains(status.User.Groups, roles.Authenticated) {
			review.Status.User.Groups = append(slices.Clone(status.User.Groups), roles.Authenticated)
		}
	}
	review.Spec.Token = "" // clients log answers
	review.TypeMeta = typeMeta("TokenReview", authenticationv1.SchemeGroupVersion)
	writeJSON(w, http.StatusCreated, review)
	return nil
}

// ownerOf returns the owner of a token, and those of the wanted audiences that the token is for.
func (a *API) ownerOf(
	ctx context.Context, spec authenticationv1.TokenReviewSpec,
) (status authenticationv1.TokenReviewStatus, err error) {
	wanted := spec.Audiences
	if len(wanted) == 0 {
		wanted = accounts.APIAudiences()
	}
	claims, err := a.verifyAccount(ctx, spec.Token, wanted)
	if err == nil {
		status.User, status.Audiences = accountInfo(claims.Bound), common(wanted, claims.Audience)
	}
	if !errors.Is(err, accounts.ErrForeign) {
		return status, err
	}
	if status.Audiences = common(wanted, accounts.APIAudiences()); len(status.Audiences) == 0 {
		return status, errors.New("only the tokens of service accounts can have another audience than the API")
	}
	id, err := a.authenticateToken(ctx, spec.Token)
	status.User = authenticationv1.UserInfo{Username: id.Name, Groups: id.Groups}
	return status, err
}

// common returns the items of a that are also in b.
func common(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(item string) bool { return !slices.Contains(b, item) })
}

func accountInfo(b accounts.Binding) authenticationv1.UserInfo {
	return authenticationv1.UserInfo{
		Username: b.User(),
		UID:      string(b.Account.UID),
		Groups:   b.Groups(),
		Extra: map[string]authenticationv1.ExtraValue{
			"authentication.kubernetes.io/pod-name":  {b.Pod.Name},
			"authentication.kubernetes.io/pod-uid":   {string(b.Pod.UID)},
			"authentication.kubernetes.io/node-name": {b.Node.Name},
		},
	}
}

func (a *API) subjectAccessReview(w http.ResponseWriter, r *http.Request) (err error) {
	review := &authorizationv1.SubjectAccessReview{}
	if err := decodeReview(r, review); err != nil {
		return err
	}
	if review.Status, err = a.verdictOn(review.Spec); err != nil {
		return err
	}
	review.TypeMeta = typeMeta("SubjectAccessReview", authorizationv1.SchemeGroupVersion)
	writeJSON(w, http.StatusCreated, review)
	return nil
}

// localAccessReview answers only about the namespace in its path, because the caller's right may end there.
func (a *API) localAccessReview(w http.ResponseWriter, r *http.Request) (err error) {
	review := &authorizationv1.LocalSubjectAccessReview{}
	if err := decodeReview(r, review); err != nil {
		return err
	}
	at, _ := parsePath(r.URL.Path)
	asked := review.Spec.ResourceAttributes
	if asked == nil || asked.Namespace != at.key.Namespace {
		return apierrors.NewBadRequest("spec.resourceAttributes.namespace must be the namespace of the review")
	}
	if review.Status, err = a.verdictOn(review.Spec); err != nil {
		return err
	}
	review.TypeMeta = typeMeta("LocalSubjectAccessReview", authorizationv1.SchemeGroupVersion)
	writeJSON(w, http.StatusCreated, review)
	return nil
}

// verdictOn answers whether the subject of a review has the access that it asks about.
func (a *API) verdictOn(
	spec authorizationv1.SubjectAccessReviewSpec,
) (status authorizationv1.SubjectAccessReviewStatus, err error) {
	if spec.User == "" && len(spec.Groups) == 0 {
		return status, apierrors.NewBadRequest("the review asks about nobody: set spec.user or spec.groups")
	}
	access, err := accessIn(spec.ResourceAttributes, spec.NonResourceAttributes)
	if err != nil {
		return status, err
	}
	subject := Identity{Name: spec.User, Groups: spec.Groups}
	if subject.Name == "" {
		subject.Name = "system:unknown" // only the groups count, but an identity without a name has no rights
	}
	return a.verdict(subject, access), nil
}
