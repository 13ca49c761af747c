package api

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/api/webpage"
)

// pageLinkPath is where a person gets a link that signs them in to the web page.
const pageLinkPath = mainstayPrefix + "page-link"

// maxSignIn limits the body of a request to sign in, which holds only the link's secret.
const maxSignIn = 1 << 10

const sessionEnded = "your session has ended"

// visitor is somebody who is signed in to the web page.
type visitor struct {
	Identity
	authority string // the cluster's CAs when the link was made
}

type visitors = webpage.Sessions[visitor]

// isForPage reports whether the web page answers a request. That includes a browser that opens the server's address.
func isForPage(r *http.Request) bool {
	fromBrowser := r.URL.Path == "/" && strings.Contains(r.Header.Get("Accept"), "text/html")
	return fromBrowser || strings.HasPrefix(r.URL.Path+"/", webpage.Prefix)
}

// servePage serves the web page and its data. Sessions count only here, so they cannot reach exec or any other part of
// the API. Certificates and tokens do not count here.
func (a *API) servePage(w http.ResponseWriter, r *http.Request) error {
	webpage.Protect(w, r)
	name, ok := strings.CutPrefix(r.URL.Path, webpage.Prefix)
	switch {
	case !ok:
		http.Redirect(w, r, webpage.Prefix, http.StatusFound)
		return nil
	case name == "session" && r.Method == http.MethodPost:
		return a.signIn(w, r)
	case name == "session" && r.Method == http.MethodDelete:
		a.visitors.SignOut(w, r)
		w.WriteHeader(http.StatusNoContent)
		return nil
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		return methodNotAllowed("the web page only reads")
	case strings.HasPrefix(name, "data/"):
		return a.pageData(w, r, strings.TrimPrefix(name, "data/"))
	case name == "":
		webpage.Serve(w, r)
		return nil
	}
	return notFound(r.URL.Path)
}

// pageLink makes a link for the caller. It needs no right, because the session has only the caller's own rights.
func (a *API) pageLink(w http.ResponseWriter, r *http.Request) error {
	id := callerOf(r)
	if id.isMachine() || id.ServiceAccount {
		return forbidden(id.Name + " is not a person: only people can sign in to the web page")
	}
	if r.Method != http.MethodPost {
		return methodNotAllowed("links to the web page are made with POST: run `mainstay open`")
	}
	holder := webpage.Holder[visitor]{Name: id.Name, Identity: visitor{id, a.authorityNow()}, Expires: id.Expires}
	secret, expires, err := a.visitors.NewLink(holder)
	if err != nil {
		return unavailable(err.Error())
	}
	w.Header().Set("Cache-Control", "no-store")
	writeJSON(w, http.StatusOK, map[string]string{
		"user":    id.Name,
		"path":    webpage.Prefix + "#link=" + secret, // browsers never send the fragment, so no log can contain it
		"expires": expires.UTC().Format(time.RFC3339),
	})
	return nil
}

// signIn starts a session. It answers with the overview if it can, which saves the first view a round trip.
func (a *API) signIn(w http.ResponseWriter, r *http.Request) error {
	var body struct {
		Link string `json:"link"`
	}
	// Another site cannot send this content type, so it cannot replace the visitor's session with one of its own.
	isJSON := r.Header.Get("Content-Type") == "application/json"
	if !isJSON || json.NewDecoder(http.MaxBytesReader(w, r.Body, maxSignIn)).Decode(&body) != nil {
		return apierrors.NewBadRequest("the request must be JSON with the secret of a link")
	}
	holder, err := a.visitors.SignIn(w, r, body.Link)
	switch {
	case errors.Is(err, webpage.ErrNoLink):
		return apierrors.NewUnauthorized(err.Error())
	case err != nil:
		return unavailable(err.Error())
	}
	id, err := a.identityOfHolder(holder)
	if err != nil {
		return err
	}
	view, err := a.consistent(r.Context())
	if err != nil {
		w.WriteHeader(http.StatusNoContent) // the link is used up, so the session must begin anyway
		return nil
	}
	overview, err := a.encodeOverview(withCaller(r, id), view)
	if err == nil {
		webpage.Send(w, r, "application/json", overview)
	}
	return err
}

// visitorOf returns the person whose session a request belongs to.
func (a *API) visitorOf(r *http.Request) (Identity, error) {
	holder, ok := a.visitors.Holder(r)
	if !ok {
		return Identity{}, apierrors.NewUnauthorized(sessionEnded)
	}
	return a.identityOfHolder(holder)
}

// identityOfHolder returns the person whom a session stands for. A session ends when the cluster's CAs change, because
// the certificate that started it may no longer be trusted.
func (a *API) identityOfHolder(holder webpage.Holder[visitor]) (Identity, error) {
	if holder.Identity.authority != a.authorityNow() {
		return Identity{}, apierrors.NewUnauthorized(sessionEnded)
	}
	id := holder.Identity.Identity
	if id.Revoked != nil && id.Revoked(a.Store.View()) {
		return Identity{}, apierrors.NewUnauthorized("the credentials of " + id.Name + " have been revoked")
	}
	id.Expires = holder.Expires
	return id, nil
}

func (a *API) authorityNow() string {
	if a.Authority == nil {
		return ""
	}
	return a.Authority()
}
