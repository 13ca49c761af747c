//go:build linux

package join_test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/join"
)

func TestBinaryIsServedOnlyForAValidAgentToken(t *testing.T) {
	g := newGate(t)
	download := func(id string) (*httptest.ResponseRecorder, error) {
		w := httptest.NewRecorder()
		return w, g.ServeBinary(w, httptest.NewRequest(http.MethodGet, "/?token="+id, nil))
	}
	valid := g.token(t, join.TokenRequest{Role: object.RoleAgent})
	expired := g.token(t, join.TokenRequest{Role: object.RoleAgent, TTL: time.Minute})
	used := g.token(t, join.TokenRequest{Role: object.RoleAgent, Once: true})
	revoked := g.token(t, join.TokenRequest{Role: object.RoleAgent})
	forGit := g.token(t, join.TokenRequest{Role: object.RolePull, For: "ada"})
	g.mustAdmit(t, newRequest(t, used.String(), "n1"))
	if _, err := g.RevokeToken(t.Context(), revoked.ID); err != nil {
		t.Fatal(err)
	}
	g.now = g.now.Add(2 * time.Minute)

	for name, id := range map[string]string{
		"no": "", "an expired": expired.ID, "a used": used.ID, "a revoked": revoked.ID, "a Git": forGit.ID,
	} {
		if w, err := download(id); !apierrors.IsForbidden(err) || w.Body.Len() > 0 {
			t.Errorf("%s token got %d bytes, and the error %v", name, w.Body.Len(), err)
		}
	}
	binary, err := join.DescribeBinary("m1:7443")
	if err != nil {
		t.Fatal(err)
	}
	w, err := download(valid.ID)
	if sum := fmt.Sprintf("%x", sha256.Sum256(w.Body.Bytes())); err != nil || sum != binary.SHA256 {
		t.Errorf("the download has the checksum %s, want %s (error: %v)", sum, binary.SHA256, err)
	}
}
