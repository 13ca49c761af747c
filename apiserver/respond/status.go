package respond

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/apiserver/cause"
	"github.com/mainstay-cluster/mainstay/state"
)

// ErrShuttingDown is the cause with which requests end when the server shuts down.
var ErrShuttingDown = errors.New("the server is shutting down")

// StatusOf converts err to the Status that the client receives.
func StatusOf(err error) metav1.Status {
	var apiStatus apierrors.APIStatus
	var tooLarge *http.MaxBytesError
	switch {
	case errors.As(err, &apiStatus):
	case errors.As(err, &tooLarge):
		apiStatus = apierrors.NewRequestEntityTooLargeError(fmt.Sprintf("at most %d bytes", tooLarge.Limit))
	case errors.Is(err, state.ErrNotLeader), errors.Is(err, state.ErrOutcomeUnknown), errors.Is(err, ErrShuttingDown):
		apiStatus = Unavailable(err.Error())
	case errors.Is(err, context.DeadlineExceeded):
		apiStatus = apierrors.NewTimeoutError(err.Error(), 1)
	default:
		apiStatus = apierrors.NewInternalError(err)
	}
	status := apiStatus.Status()
	status.Kind, status.APIVersion = "Status", "v1"
	return status
}

// Error returns an error that the client receives as a Status.
func Error(code int32, reason metav1.StatusReason, message string) *apierrors.StatusError {
	status := metav1.Status{Status: metav1.StatusFailure, Code: code}
	status.Reason, status.Message = reason, message
	return &apierrors.StatusError{ErrStatus: status}
}

// NotFound returns the 404 error for a path that is not served.
func NotFound(path string) error {
	message := "the server could not find the requested resource: nothing is served at " + path
	return Error(http.StatusNotFound, metav1.StatusReasonNotFound, message)
}

// Forbidden returns a 403 error with the cause cause.RequestDenied.
func Forbidden(why string) error { return ForbiddenWithCause(cause.RequestDenied, why) }

// ForbiddenWithCause returns a 403 error with one of the codes of package cause.
func ForbiddenWithCause(code metav1.CauseType, why string) error {
	err := apierrors.NewForbidden(schema.GroupResource{}, "", nil)
	err.ErrStatus.Message = "forbidden: " + why
	err.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: code, Message: why}}
	return err
}

// retryAfterSeconds is the number of seconds after which a client should retry while the servers elect a leader.
const retryAfterSeconds = 1

// Unavailable returns an error that asks the client to retry, here or on another server.
func Unavailable(why string) *apierrors.StatusError {
	err := apierrors.NewServiceUnavailable(why)
	err.ErrStatus.Details = apierrors.NewTimeoutError(why, retryAfterSeconds).ErrStatus.Details
	return err
}

// MethodNotAllowed returns a 405 error.
func MethodNotAllowed(message string) *apierrors.StatusError {
	return Error(http.StatusMethodNotAllowed, metav1.StatusReasonMethodNotAllowed, message)
}

// Expired returns a 410 error, which makes a client list again.
func Expired(message string) *apierrors.StatusError {
	return Error(http.StatusGone, metav1.StatusReasonExpired, message)
}
