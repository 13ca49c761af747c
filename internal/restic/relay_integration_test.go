//go:build integration && linux

package restic

import (
	"bytes"
	"encoding/json"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/test/s3test"
)

// restFiles is a REST server in memory.
type restFiles struct{ sync.Map }

func (f *restFiles) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, password, _ := r.BasicAuth()
	content, exists := f.Load(r.URL.Path)
	switch {
	case password != "p/w d":
		w.WriteHeader(http.StatusUnauthorized)
	case r.Method == http.MethodPost:
		body, _ := io.ReadAll(r.Body)
		f.Store(r.URL.Path, body)
	case r.Method == http.MethodDelete:
		f.Delete(r.URL.Path)
	case strings.HasSuffix(r.URL.Path, "/"):
		w.Header().Set("Content-Type", r.Header.Get("Accept"))
		_ = json.NewEncoder(w).Encode(f.list(r.URL.Path))
	case exists:
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content.([]byte)))
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

func (f *restFiles) list(dir string) (entries []map[string]any) {
	for path, content := range f.Range {
		name, isBelow := strings.CutPrefix(path.(string), dir)
		if isBelow {
			entries = append(entries, map[string]any{"name": name, "size": len(content.([]byte))})
		}
	}
	return entries
}

func TestRESTRoundTrip(t *testing.T) {
	for _, usesHTTP2 := range []bool{false, true} {
		server := httptest.NewUnstartedServer(new(restFiles))
		server.EnableHTTP2 = usesHTTP2
		server.StartTLS()
		defer server.Close()
		roundTrip(t, "rest:"+server.URL+"/me", map[string][]byte{
			keyRESTUser:     []byte("me"),
			keyRESTPassword: []byte("p/w d"),
			keyCA:           pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
		})
	}
}

// S3 has no relay, so this also checks that restic itself follows no redirect there.
func TestResticFollowsNoRedirectToAnotherInternalHost(t *testing.T) {
	for _, backend := range []string{"rest:", "s3:"} {
		for _, status := range []int{http.StatusFound, http.StatusTemporaryRedirect} {
			target := httptest.NewServer(http.RedirectHandler(offLimits(t), status))
			defer target.Close()
			repo := openRepo(t, backend+target.URL+"/bucket", s3test.Credentials())
			want := map[string]string{"rest:": errRedirect.Error(), "s3:": http.StatusText(status)}[backend]
			wantError(t, repo.run(t.Context(), command{args: []string{"init"}}), want)
		}
	}
}
