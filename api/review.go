package api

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

	"github.com/mainstay-cluster/mainstay/state/roles"
)

// maxReview limits the body of a review. Real ones have a few hundred bytes.
const maxReview = 64 << 10

// reviews are questions that Kubernetes' clients send as a POST: who am I, and what may I do. They change nothing.
var reviews = map[string]func(*API, http.ResponseWriter, *http.Request) error{
	"/apis/authorization.k8s.io/v1/selfsubjectaccessreviews": (*API).accessReview,
	"/apis/authorization.k8s.io/v1/selfsubjectrulesreviews":  (*API).rulesReview,
	"/apis/authentication.k8s.io/v1/selfsubjectreviews":      (*API).subjectReview,
}

func (a *API) accessReview(w http.ResponseWriter, r *http.Request) error {
	review := &authorizationv1.SelfSubjectAccessReview{}
	if err := decodeReview(r, review); err != nil {
		return err
	}
	access, err := accessIn(review.Spec.ResourceAttributes, review.Spec.NonResourceAttributes)
	if err != nil {
		return err
	}
	review.Status = a.verdict(callerOf(r), access)
	review.TypeMeta = typeMeta("SelfSubjectAccessReview", authorizationv1.SchemeGroupVersion)
	writeJSON(w, http.StatusCreated, review)
	return nil
}

func (a *API) rulesReview(w http.ResponseWriter, r *http.Request) error {
	review := &authorizationv1.SelfSubjectRulesReview{}
	if err := decodeReview(r, review); err != nil {
		return err
	}
	review.Status = rulesOf(a.policy(), callerOf(r), review.Spec.Namespace)
	review.TypeMeta = typeMeta("SelfSubjectRulesReview", authorizationv1.SchemeGroupVersion)
	writeJSON(w, http.StatusCreated, review)
	return nil
}

func (a *API) subjectReview(w http.ResponseWriter, r *http.Request) error {
	id := callerOf(r)
	review := &authenticationv1.SelfSubjectReview{}
	review.Status.UserInfo.Username = id.Name
	review.Status.UserInfo.Groups = slices.Clone(id.Groups)
	if !id.in(roles.Authenticated) {
		review.Status.UserInfo.Groups = append(review.Status.UserInfo.Groups, roles.Authenticated)
	}
	review.TypeMeta = typeMeta("SelfSubjectReview", authenticationv1.SchemeGroupVersion)
	writeJSON(w, http.StatusCreated, review)
	return nil
}

func typeMeta(kind string, gv schema.GroupVersion) metav1.TypeMeta {
	return metav1.TypeMeta{Kind: kind, APIVersion: gv.String()}
}

// decodeReview reads a body in Kubernetes' protobuf, which kubectl sends, or in JSON or YAML.
func decodeReview(r *http.Request, into runtime.Object) error {
	raw, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxReview))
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
		return apierrors.NewBadRequest(fmt.Sprintf("the review cannot be read: %v", err))
	}
	return nil
}

func reviewScheme() *runtime.Scheme {
	scheme := runtime.NewScheme()
	utilruntime.Must(authorizationv1.AddToScheme(scheme))
	utilruntime.Must(authenticationv1.AddToScheme(scheme))
	return scheme
}
