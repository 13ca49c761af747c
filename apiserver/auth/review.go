package auth

import (
	"fmt"
	"io"
	"mime"
	"net/http"
	"reflect"
	"slices"
	"sync"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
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

type handlerFunc = func(http.ResponseWriter, *http.Request) error

// HandlerFor returns the handler of an authorized request, or nil if the request is not a review. The reviews that
// clients send about themselves ask who they are, and what they may do.
func (h *ReviewHandler) HandlerFor(r *http.Request) handlerFunc {
	if r.Method != http.MethodPost {
		return nil
	}
	switch r.URL.Path {
	case "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews":
		return reviewHandler(h.selfAccessReview)
	case "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews":
		return reviewHandler(h.selfRulesReview)
	case "/apis/authentication.k8s.io/v1/selfsubjectreviews":
		return selfSubjectReview
	}
	return h.delegatedReview(r)
}

// reviewHandler returns a handler that decodes a review, lets complete set its status, and responds with it.
func reviewHandler[T runtime.Object](complete func(*http.Request, T) error) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		review := reflect.New(reflect.TypeFor[T]().Elem()).Interface().(T)
		if err := decodeReview(r, review); err != nil {
			return err
		}
		if err := complete(r, review); err != nil {
			return err
		}
		writeReview(w, review)
		return nil
	}
}

func writeReview(w http.ResponseWriter, review runtime.Object) {
	kinds, _, _ := reviewScheme().ObjectKinds(review) // it has all reviews
	review.GetObjectKind().SetGroupVersionKind(kinds[0])
	respond.JSON(w, http.StatusCreated, review)
}

// maxReviewBytes limits the body of a review. A typical review is a few hundred bytes.
const maxReviewBytes = 64 << 10

func (h *ReviewHandler) selfAccessReview(r *http.Request, review *authorizationv1.SelfSubjectAccessReview) error {
	access, err := accessFromAttributes(review.Spec.ResourceAttributes, review.Spec.NonResourceAttributes)
	if err != nil {
		return err
	}
	review.Status = h.reviewAccess(CallerOf(r), access)
	return nil
}

func (h *ReviewHandler) selfRulesReview(r *http.Request, review *authorizationv1.SelfSubjectRulesReview) error {
	review.Status = rulesReviewStatus(h.Authz.policy(), CallerOf(r), review.Spec.Namespace)
	return nil
}

func selfSubjectReview(w http.ResponseWriter, r *http.Request) error {
	id := CallerOf(r)
	review := &authenticationv1.SelfSubjectReview{}
	if id.Claims != nil {
		review.Status.UserInfo = serviceAccountUserInfo(id.Claims)
	}
	review.Status.UserInfo.Username = id.Name
	review.Status.UserInfo.Groups = withAuthenticated(id.Groups)
	writeReview(w, review)
	return nil
}

// withAuthenticated adds the group that every authenticated caller is in.
func withAuthenticated(groups []string) []string {
	if slices.Contains(groups, roles.Authenticated) {
		return groups
	}
	return append(slices.Clone(groups), roles.Authenticated)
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

var reviewScheme = sync.OnceValue(func() *runtime.Scheme {
	scheme := runtime.NewScheme()
	utilruntime.Must(authorizationv1.AddToScheme(scheme))
	utilruntime.Must(authenticationv1.AddToScheme(scheme))
	return scheme
})
