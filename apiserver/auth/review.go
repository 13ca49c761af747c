package auth

import (
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/cluster/roles"
)

// ReviewHandler serves the groups authentication.k8s.io and authorization.k8s.io. Safe for concurrent use.
type ReviewHandler struct {
	Authn *Authenticator
	Authz *Authorizer
}

// HandlerFor returns the handler of an authorized request, or nil if the request is not a review.
func (h *ReviewHandler) HandlerFor(r *http.Request) func(http.ResponseWriter, *http.Request) error {
	if review, ok := selfReviews[r.URL.Path]; ok && r.Method == http.MethodPost {
		return func(w http.ResponseWriter, r *http.Request) error { return review(h, w, r) }
	}
	return h.delegatedReview(r)
}

// maxReviewBytes limits the body of a review. A typical review is a few hundred bytes.
const maxReviewBytes = 64 << 10

// selfReviews are the reviews that clients send about themselves: who am I, and what may I do. They change nothing.
var selfReviews = map[string]func(*ReviewHandler, http.ResponseWriter, *http.Request) error{
	"/apis/authorization.k8s.io/v1/selfsubjectaccessreviews": (*ReviewHandler).selfAccessReview,
	"/apis/authorization.k8s.io/v1/selfsubjectrulesreviews":  (*ReviewHandler).selfRulesReview,
	"/apis/authentication.k8s.io/v1/selfsubjectreviews":      (*ReviewHandler).selfSubjectReview,
}

func (h *ReviewHandler) selfAccessReview(w http.ResponseWriter, r *http.Request) error {
	review := &authorizationv1.SelfSubjectAccessReview{}
	if err := decodeReview(r, review); err != nil {
		return err
	}
	access, err := accessFromAttributes(review.Spec.ResourceAttributes, review.Spec.NonResourceAttributes)
	if err != nil {
		return err
	}
	review.Status = h.reviewAccess(CallerOf(r), access)
	review.TypeMeta = typeMeta("SelfSubjectAccessReview", authorizationv1.SchemeGroupVersion)
	respond.JSON(w, http.StatusCreated, review)
	return nil
}

func (h *ReviewHandler) selfRulesReview(w http.ResponseWriter, r *http.Request) error {
	review := &authorizationv1.SelfSubjectRulesReview{}
	if err := decodeReview(r, review); err != nil {
		return err
	}
	review.Status = rulesReviewStatus(h.Authz.policy(), CallerOf(r), review.Spec.Namespace)
	review.TypeMeta = typeMeta("SelfSubjectRulesReview", authorizationv1.SchemeGroupVersion)
	respond.JSON(w, http.StatusCreated, review)
	return nil
}

func (h *ReviewHandler) selfSubjectReview(w http.ResponseWriter, r *http.Request) error {
	id := CallerOf(r)
	review := &authenticationv1.SelfSubjectReview{}
	if id.Claims != nil {
		review.Status.UserInfo = serviceAccountUserInfo(id.Claims)
	}
	review.Status.UserInfo.Username = id.Name
	review.Status.UserInfo.Groups = slices.Clone(id.Groups)
	if !id.InGroup(roles.Authenticated) {
		review.Status.UserInfo.Groups = append(review.Status.UserInfo.Groups, roles.Authenticated)
	}
	review.TypeMeta = typeMeta("SelfSubjectReview", authenticationv1.SchemeGroupVersion)
	respond.JSON(w, http.StatusCreated, review)
	return nil
}

func typeMeta(kind string, gv schema.GroupVersion) metav1.TypeMeta {
	return metav1.TypeMeta{Kind: kind, APIVersion: gv.String()}
}

// decodeReview reads a body in Kubernetes' protobuf, which kubectl sends, or in JSON or YAML.
func decodeReview(r *http.Request, into runtime.Object) error {
	raw, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxReviewBytes))
	if err != nil {
		return fmt.Errorf("read review: %w", err)
	}
	media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")) // "" if it is malformed
	if media == "application/vnd.kubernetes.protobuf" {
		scheme := reviewScheme()
		_, _, err = protobuf.NewSerializer(scheme, scheme).Decode(raw, nil, into)
	} else {
		err = yaml.Unmarshal(raw, into)
	}
	if err != nil {
		return apierrors.NewBadRequest(fmt.Sprintf("cannot decode the review: %v", err))
	}
	return nil
}

func reviewScheme() *runtime.Scheme {
	scheme := runtime.NewScheme()
	utilruntime.Must(authorizationv1.AddToScheme(scheme))
	utilruntime.Must(authenticationv1.AddToScheme(scheme))
	return scheme
}
