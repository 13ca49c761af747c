package uiapi

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/apiserver/webui"
	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// LinkPath is where a user gets a link that signs them in to the web UI.
const LinkPath = request.MainstayPrefix + "page-link"

var errInvalidLink = apierrors.NewUnauthorized("this link has already been used, or has expired")

// ServeLink creates a link for the caller. It needs no permission, because the session has only the caller's own
// permissions.
func (h *Handler) ServeLink(w http.ResponseWriter, r *http.Request) error {
	id := auth.CallerOf(r)
	switch {
	case id.IsNodeOrServer() || id.ServiceAccount:
		return respond.Forbidden(id.Name + " is not a user: only users can sign in to the web UI")
	case r.Method != http.MethodPost:
		return respond.MethodNotAllowed("sign-in links are created with POST: run `mainstay open`")
	case id.Revoked != nil && id.TokenID == "":
		return respond.Forbidden("a session would outlive the revocation of these credentials: use a user token")
	}
	user := webui.User{
		Name:    id.Name,
		Groups:  id.Groups,
		TokenID: id.TokenID,
		Expires: id.Expires,
	}
	secret, expires, err := h.links.New(h.Sealer, user)
	if err != nil {
		return respond.Unavailable(err.Error())
	}
	origin, warning := "", PublicURLProblem(h.Store.View(), h.SignIn.PublicURL)
	if warning == "" {
		origin = strings.TrimSuffix(h.SignIn.PublicURL, webui.Prefix)
	}
	w.Header().Set("Cache-Control", "no-store")
	respond.JSON(w, http.StatusOK, map[string]string{
		"user": id.Name,
		// Browsers never send the fragment, so no log can contain it.
		"path":    webui.Prefix + "#link=" + strings.TrimSuffix(secret+"."+h.SignIn.Server, "."),
		"origin":  origin,
		"warning": warning,
		"expires": expires.UTC().Format(time.RFC3339),
	})
	return nil
}

// PublicURLProblem returns why routers cannot serve a public URL yet, or "".
func PublicURLProblem(r state.Reader, publicURL string) string {
	switch {
	case hosts.RoutedName(publicURL) == "" || tables.Level(r) >= object.HealthLevel:
		return ""
	case tables.Cluster(r) == nil:
		return "--ui-url does not work until the cluster has started from its repository"
	}
	return fmt.Sprintf("--ui-url needs storage format level %d: upgrade all servers", object.HealthLevel)
}

// redeemLink uses up a link on the server that issued it, and returns its user.
func (h *Handler) redeemLink(ctx context.Context, link string) (user webui.User, err error) {
	secret, issuer, _ := strings.Cut(link, ".")
	if issuer == h.SignIn.Server {
		return h.redeemOwnLink(ctx, secret)
	}
	server, ok := state.Get[*object.Server](h.Store.View(), state.Key{Name: issuer})
	if !ok {
		return user, errInvalidLink
	}
	err = h.callServer(ctx, server.Spec.Address, redeemPath, secret, &user)
	if err != nil && !apierrors.IsUnauthorized(err) { // the error names addresses, and the client is anonymous
		return user, respond.Unavailable("the server that issued this link is not responding")
	}
	return user, err
}

func (h *Handler) redeemOwnLink(_ context.Context, secret string) (webui.User, error) {
	user, ok := h.links.Redeem(h.Sealer, secret)
	if !ok {
		return user, errInvalidLink
	}
	return user, nil
}
