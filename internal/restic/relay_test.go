package restic

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// offLimits returns the URL of a server that must get no request.
func offLimits(t *testing.T) string {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("another internal host got %s %s", r.Method, r.URL)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestRelayFollowsNoRedirectToAnotherInternalHost(t *testing.T) {
	routes := http.NewServeMux()
	routes.Handle("/prod_shop_data/away", http.RedirectHandler(offLimits(t), http.StatusTemporaryRedirect))
	routes.Handle("/prod_shop_data/moved", http.RedirectHandler("/here", http.StatusTemporaryRedirect))
	routes.HandleFunc("/prod_shop_data/down", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	routes.HandleFunc("/here", func(http.ResponseWriter, *http.Request) {})
	target := httptest.NewServer(routes)
	defer target.Close()
	repo := openRepo(t, "rest:"+target.URL, nil)
	for _, tc := range []struct{ file, body, want string }{
		{"moved", "", ""},
		{"away", "", errRedirect.Error()},
		{"away", "an upload", errRedirect.Error()},
		{"down", "", io.EOF.Error()},
	} {
		ctx, abort := context.WithCancelCause(t.Context())
		err := repo.runRelayed(abort, func(location string) error {
			response, err := http.Post(strings.TrimPrefix(location, "rest:")+tc.file, "", strings.NewReader(tc.body))
			must(t, err)
			response.Body.Close()
			if response.StatusCode != http.StatusOK {
				return errors.New(response.Status)
			}
			return nil
		})
		wantError(t, errors.Join(context.Cause(ctx), err), tc.want)
	}
}

func TestRelayAddsNoCredentials(t *testing.T) {
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer target.Close()
	repo := openRepo(t, "rest:"+target.URL, map[string][]byte{keyRESTUser: {'u'}, keyRESTPassword: {'p'}})
	must(t, repo.runRelayed(nil, func(location string) error {
		for login, want := range map[string]int{"u:p@": http.StatusOK, "": http.StatusUnauthorized} {
			response, err := http.Head(strings.NewReplacer("rest:", "", "u:p@", login).Replace(location))
			must(t, err)
			if response.StatusCode != want {
				t.Errorf("login %q: got %s, want %d", login, response.Status, want)
			}
		}
		return nil
	}))
}
