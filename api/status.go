package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/state"
)

// errEnding is the cause with which requests end when the server shuts down.
var errEnding = errors.New("the server is shutting down")

// response records the status code that was sent. It sends nothing once its ticket has ended.
type response struct {
	http.ResponseWriter
	code   int // 0 until the header is sent
	ticket *ticket
}

// WriteHeader implements http.ResponseWriter.
func (w *response) WriteHeader(code int) {
	if w.ticket.check() != nil {
		return
	}
	if w.code == 0 {
		w.code = code
	}
	w.ResponseWriter.WriteHeader(code)
}

// Write implements http.ResponseWriter.
func (w *response) Write(b []byte) (int, error) {
	if err := w.ticket.check(); err != nil {
		return 0, err
	}
	if w.code == 0 {
		w.code = http.StatusOK
	}
	return w.ResponseWriter.Write(b)
}

// FlushError sends what is buffered, for http.ResponseController. That includes the header.
func (w *response) FlushError() error {
	if err := w.ticket.check(); err != nil {
		return err
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap lets http.ResponseController use the underlying writer.
func (w *response) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// refuse answers with err as a Status. If the answer has already begun, the client only sees it end early.
func (a *API) refuse(w *response, r *http.Request, err error) {
	if w.code != 0 {
		a.Log.Debug("answer ended early", "path", r.URL.Path, "err", err)
		return
	}
	status := statusOf(err)
	switch {
	case errors.Is(err, context.Canceled):
		a.Log.Debug("request ended with its client", "method", r.Method, "path", r.URL.Path)
	case errors.Is(err, errEnding):
		a.Log.Debug("request ended with the server", "method", r.Method, "path", r.URL.Path)
	case status.Code >= http.StatusInternalServerError:
		a.Log.Warn("request failed", "method", r.Method, "path", r.URL.Path, "err", err)
	}
	if status.Code == http.StatusMethodNotAllowed {
		w.Header().Set("Allow", http.MethodGet)
	}
	if status.Details != nil && status.Details.RetryAfterSeconds > 0 {
		w.Header().Set("Retry-After", fmt.Sprint(status.Details.RetryAfterSeconds))
	}
	writeJSON(w, int(status.Code), status)
}

// statusOf converts err to the Status that the client receives.
func statusOf(err error) metav1.Status {
	var known apierrors.APIStatus
	var tooLarge *http.MaxBytesError
	switch {
	case errors.As(err, &known):
	case errors.As(err, &tooLarge):
		known = apierrors.NewRequestEntityTooLargeError(fmt.Sprintf("at most %d bytes", tooLarge.Limit))
	case errors.Is(err, state.ErrNotLeader), errors.Is(err, state.ErrUnknown), errors.Is(err, errEnding):
		known = unavailable(err.Error())
	case errors.Is(err, context.DeadlineExceeded):
		known = apierrors.NewTimeoutError(err.Error(), 1)
	default:
		known = apierrors.NewInternalError(err)
	}
	status := known.Status()
	status.Kind, status.APIVersion = "Status", "v1"
	return status
}

// notEncodable is the answer if the real one cannot be encoded.
const notEncodable = `{"kind":"Status","apiVersion":"v1","status":"Failure","code":500,` +
	`"message":"the answer cannot be encoded"}`

func writeJSON(w http.ResponseWriter, code int, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		code = http.StatusInternalServerError
		body = []byte(notEncodable)
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-cache, private")
	w.WriteHeader(code)
	_, _ = w.Write(append(body, '\n')) // an error means that the client has disconnected
}

func notFound(path string) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status:  metav1.StatusFailure,
		Code:    http.StatusNotFound,
		Reason:  metav1.StatusReasonNotFound,
		Message: fmt.Sprintf("the server could not find the requested resource: nothing is served at %s", path),
	}}
}
