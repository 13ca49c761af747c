package uiapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/forward"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
)

// ServerPrefix begins the paths that ServeServer serves.
const ServerPrefix = request.ServerPrefix + "page-"

const (
	redeemPath  = ServerPrefix + "redeem-link"
	signOutPath = ServerPrefix + "sign-out"

	// maxServerResponseBytes limits the response of another server, which holds at most a user and their groups.
	maxServerResponseBytes = 1 << 20
)

// ServeServer serves the requests of other servers. The caller must have checked that they come from one.
func (h *Handler) ServeServer(w http.ResponseWriter, r *http.Request) error {
	switch r.URL.Path {
	case redeemPath:
		return respond.HandleJSON(w, r, func(ctx context.Context, secret string) (any, error) {
			return h.redeemOwnLink(ctx, secret)
		})
	case signOutPath:
		return respond.HandleJSON(w, r, func(ctx context.Context, req signOutRequest) (any, error) {
			return h.storeSignOut(ctx, req)
		})
	}
	return respond.NotFound(r.URL.Path)
}

// callServer sends a request to another server's ServeServer, and decodes the response.
func (h *Handler) callServer(ctx context.Context, address, path string, body, response any) error {
	ctx, cancel := context.WithTimeout(ctx, forward.Timeout)
	defer cancel()
	client := request.Client{Transport: h.Forwarder.Peers, MaxResponseBytes: maxServerResponseBytes}
	err := client.Do(ctx, http.MethodPost, "https://"+address+path, body, response)
	var status metav1.Status
	if refused, ok := errors.AsType[*request.StatusError](err); ok && json.Unmarshal(refused.Body, &status) == nil {
		return &apierrors.StatusError{ErrStatus: status}
	}
	if err != nil {
		return fmt.Errorf("ask the server at %s: %w", address, err)
	}
	return nil
}
