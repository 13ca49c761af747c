package apiserver

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/cluster/serviceaccount"
)

// serveIssuer serves the OIDC discovery of the issuer of service account tokens. It returns false for other paths.
func serveIssuer(w http.ResponseWriter, r *http.Request, keys func() serviceaccount.Keys) bool {
	if keys == nil {
		return false
	}
	switch strings.TrimSuffix(r.URL.Path, "/") {
	case "/.well-known/openid-configuration":
		respond.JSON(w, http.StatusOK, serviceaccount.Configuration())
	case serviceaccount.KeysPath:
		w.Header().Set("Content-Type", "application/jwk-set+json")
		w.Header().Set("Cache-Control", "no-cache")    // a rotation of the CA changes the keys at any time
		_ = json.NewEncoder(w).Encode(keys().Public()) // an error means that the client has disconnected
	default:
		return false
	}
	return true
}
