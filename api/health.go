package api

import (
	"fmt"
	"net/http"
	"strings"
)

// health answers /livez, /readyz and /healthz. With ?verbose it lists the checks, in kube-apiserver's format.
func (a *API) health(w http.ResponseWriter, r *http.Request) error {
	endpoint, verbose := strings.TrimPrefix(r.URL.Path, "/"), r.URL.Query().Has("verbose")
	checks := "[+]ping ok\n"
	if endpoint != "livez" {
		switch err := a.checkReady(); {
		case err != nil && !verbose:
			return err
		case err != nil:
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			w.WriteHeader(http.StatusServiceUnavailable)
			return plain(w, fmt.Sprintf("%s[-]state failed: %v\n%s check failed\n", checks, err, endpoint))
		}
		checks += "[+]state ok\n"
	}
	if !verbose {
		return plain(w, "ok")
	}
	return plain(w, checks+endpoint+" check passed\n")
}
