// Package respond writes the API's responses: JSON, errors as a Kubernetes Status, gzip and ETags. It keeps no state.
// Start at JSON and StatusOf.
package respond

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/state"
)

// encodingFailedStatus is the response if the real response cannot be encoded.
const encodingFailedStatus = `{"kind":"Status","apiVersion":"v1","status":"Failure","code":500,` +
	`"message":"the response cannot be encoded"}`

// JSON responds with v as JSON.
func JSON(w http.ResponseWriter, code int, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		code = http.StatusInternalServerError
		body = []byte(encodingFailedStatus)
	}
	SetJSONHeaders(w)
	w.WriteHeader(code)
	_, _ = w.Write(append(body, '\n')) // an error means that the client has disconnected
}

// List streams a list. It holds only one encoded item at a time.
func List[T any](
	w http.ResponseWriter, t metav1.TypeMeta, meta metav1.ListMeta, items iter.Seq[T], encode func(T) ([]byte, error),
) error {
	header, err := json.Marshal(meta)
	if err != nil {
		return fmt.Errorf("encode list: %w", err)
	}
	SetJSONHeaders(w)
	const head = `{"kind":%q,"apiVersion":%q,"metadata":%s,"items":[`
	if _, err := fmt.Fprintf(w, head, t.Kind, t.APIVersion, header); err != nil {
		return err
	}
	var separator []byte
	for item := range items {
		body, err := encode(item)
		if err != nil {
			return err
		}
		if _, err := w.Write(append(separator, body...)); err != nil {
			return err
		}
		separator = []byte(",\n")
	}
	_, err = io.WriteString(w, "]}\n")
	return err
}

// SetJSONHeaders sets the headers of a response in JSON.
func SetJSONHeaders(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-cache, private")
}

// HandleJSON decodes a request, calls handle and encodes its result. A nil result is sent as 204 No Content.
func HandleJSON[Req any](w http.ResponseWriter, r *http.Request, handle func(context.Context, Req) (any, error)) error {
	var req Req
	if err := request.DecodeBody(r, &req); err != nil {
		return err
	}
	result, err := handle(r.Context(), req)
	if err != nil {
		return retryableIfConflict(err)
	}
	if result == nil {
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	JSON(w, http.StatusOK, result)
	return nil
}

// retryableIfConflict turns a conflict that outlasted all retries into a retryable error. An agent would take a 409 to
// mean that the server belongs to another cluster.
func retryableIfConflict(err error) error {
	if errors.Is(err, state.ErrConflict) {
		return Unavailable(err.Error())
	}
	return err
}
