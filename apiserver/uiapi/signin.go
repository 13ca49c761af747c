package uiapi

import (
	"encoding/json"
	"net/http"
	"net/netip"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/audit"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/overview"
	"github.com/mainstay-cluster/mainstay/apiserver/webui"
	"github.com/mainstay-cluster/mainstay/state"
)

// SignInConfig says how users sign in. With the zero value, only links work.
type SignInConfig struct {
	Server    string   // the name of this server
	PublicURL string   // such as "https://ops.example.com/ui/"; may be ""
	Provider  Provider // may be nil; it is used only with a PublicURL
	// TokenRevoked reports whether the token with an auth.Identity.TokenID has been revoked. It must be set if tokens
	// have IDs.
	TokenRevoked func(view state.Reader, id string) bool
}

// maxSignInBytes limits the body of a request to sign in. The codes of some identity providers have a few kilobytes.
const maxSignInBytes = 16 << 10

var errSessionExpired = apierrors.NewUnauthorized("your session has expired")

// signInRequest has a Link, or an Attempt and a Response.
type signInRequest struct {
	Link     string `json:"link"`
	Attempt  string `json:"attempt"`  // from beginOIDC
	Response string `json:"response"` // the query with which the identity provider sent the user back
}

// signIn starts a session. If possible, it responds with the front page's data, which saves the page a request.
func (h *Handler) signIn(w http.ResponseWriter, r *http.Request) error {
	var req signInRequest
	// Another site cannot send this content type, so it cannot replace the visitor's session with one of its own.
	isJSON := r.Header.Get("Content-Type") == "application/json"
	if !isJSON || json.NewDecoder(http.MaxBytesReader(w, r.Body, maxSignInBytes)).Decode(&req) != nil {
		return apierrors.NewBadRequest("the request body must be JSON of at most 16 KiB")
	}
	user, method, err := h.userOf(r, req)
	if err != nil {
		return err
	}
	session := webui.NewSession(user)
	id, err := h.identityOf(r, session)
	if err != nil {
		return err
	}
	if err := h.Sealer.BeginSession(w, r, session); err != nil {
		return apierrors.NewUnauthorized(err.Error())
	}
	h.auditSession(r, session, method)
	home := func(v *overview.Viewer) (any, error) { return v.Home(), nil }
	if h.sendWhenChanged(w, auth.WithCaller(r, id), home) != nil {
		w.WriteHeader(http.StatusNoContent) // the session has begun anyway
	}
	return nil
}

// userOf returns who is signing in, and the audit log's word for how.
func (h *Handler) userOf(r *http.Request, req signInRequest) (user webui.User, method string, err error) {
	if req.Attempt != "" {
		user, err = h.finishOIDC(r.Context(), req.Attempt, req.Response)
		return user, "oidc", err
	}
	user, err = h.redeemLink(r.Context(), req.Link)
	return user, "link", err
}

// authenticate returns the user whose session a request belongs to.
func (h *Handler) authenticate(r *http.Request) (auth.Identity, error) {
	session, ok := h.Sealer.Session(r)
	if !ok || session.Issuer != "" && session.Issuer != h.issuer() {
		return auth.Identity{}, errSessionExpired
	}
	return h.identityOf(r, session)
}

// identityOf returns the user whom a session stands for, unless they have signed out or their token is revoked.
func (h *Handler) identityOf(r *http.Request, session webui.Session) (auth.Identity, error) {
	// While the log is replayed, the store may lack a sign-out, or have a token that was revoked long ago.
	view, err := h.Replica.ViewAt(r.Context(), "0")
	if err != nil {
		return auth.Identity{}, err
	}
	if h.hasSignedOut(view, session) {
		return auth.Identity{}, errSessionExpired
	}
	// A token that seems revoked may only be too new for this follower.
	check := func(view state.Reader) error { return h.checkToken(view, session) }
	if err := h.Replica.CheckWithRefresh(r.Context(), check); err != nil {
		return auth.Identity{}, err
	}
	return auth.Identity{
		Name:    session.Name,
		Groups:  session.Groups,
		Expires: session.Expires,
		Revoked: func(view state.Reader) bool { return h.hasSignedOut(view, session) || check(view) != nil },
	}, nil
}

func (h *Handler) checkToken(view state.Reader, session webui.Session) error {
	if session.TokenID != "" && h.SignIn.TokenRevoked(view, session.TokenID) {
		return apierrors.NewUnauthorized("the credentials of " + session.Name + " have been revoked")
	}
	return nil
}

func (h *Handler) auditSession(r *http.Request, session webui.Session, verb string) {
	entry := audit.Entry{
		Topic:  audit.SignIns,
		User:   session.Name,
		Groups: session.Groups,
		From:   r.RemoteAddr,
		Verb:   verb,
	}
	if client, err := netip.ParseAddr(r.Header.Get("X-Real-Ip")); err == nil {
		entry.ForwardedFor = client.WithZone("").String()
	}
	h.Authz.Audit.Record(entry)
}
