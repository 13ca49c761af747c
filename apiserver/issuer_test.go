package apiserver_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	gooidc "github.com/coreos/go-oidc/v3/oidc"
	"github.com/google/go-cmp/cmp"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/serviceaccount"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// withAccountToken returns an API, and a token of the Pod shop/job for that API.
func withAccountToken(t *testing.T) (testAPI, string) {
	job := pod("shop", "job", "n9")
	job.UID = "pod-uid"
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n9", UID: "node-uid"}}
	g := newTestAPI(t, append(shopWithUsers(), job, node)...)
	var keys serviceaccount.Keys
	for range 2 { // as during a rotation of the CA
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		keys.Signer, keys.Trusted = key, append(keys.Trusted, &key.PublicKey)
	}
	g.AccountKeys = func() serviceaccount.Keys { return keys }
	g.restart()
	binding, err := serviceaccount.Bind(g.Store.View(), job)
	if err != nil {
		t.Fatal(err)
	}
	token, err := keys.Sign(binding, serviceaccount.Issuer, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return g, token
}

func TestIssuerDiscoveryLetsClientsVerifyTokens(t *testing.T) {
	g, token := withAccountToken(t)
	client := &http.Client{Transport: agentFunc(func(r *http.Request) (*http.Response, error) {
		w, r := httptest.NewRecorder(), r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+token)
		g.ServeHTTP(w, r)
		return w.Result(), nil
	})}
	ctx := gooidc.ClientContext(t.Context(), client)
	provider, err := gooidc.NewProvider(ctx, serviceaccount.Issuer)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := provider.Verifier(&gooidc.Config{ClientID: serviceaccount.Issuer}).Verify(ctx, token); err != nil {
		t.Error(err)
	}
	if _, keys := g.call(token, "GET "+serviceaccount.KeysPath, ""); strings.Contains(keys, `"d"`) {
		t.Errorf("a private key is served: %s", keys)
	}

	own := bind("ada", "system:service-account-issuer-discovery", "").(*rbacv1.ClusterRoleBinding)
	own.Name = own.RoleRef.Name
	statetest.Put(t, g.Store, own)
	for user, want := range map[string]int{"ada": http.StatusOK, token: http.StatusForbidden} {
		if code, body := g.call(user, "GET "+serviceaccount.KeysPath, ""); code != want {
			t.Errorf("with the repository's own binding: %d %s, want %d", code, body, want)
		}
	}
}

func TestReviewsOfATokenHaveKubernetesExtras(t *testing.T) {
	const reviews = "POST /apis/authentication.k8s.io/v1/"
	g, token := withAccountToken(t)
	_, body := g.call("root", reviews+"tokenreviews", `{"spec": {"token": "`+token+`"}}`)
	user := decoded[authenticationv1.TokenReview](t, body).Status.User
	for name, want := range map[string]string{
		"pod-name":      "job",
		"pod-uid":       "pod-uid",
		"node-name":     "n9",
		"node-uid":      "node-uid",
		"credential-id": "JTI=",
	} {
		if got := user.Extra["authentication.kubernetes.io/"+name]; len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("%s is %v, want %s", name, got, want)
		}
	}
	_, body = g.call(token, reviews+"selfsubjectreviews", "{}")
	if diff := cmp.Diff(user, decoded[authenticationv1.SelfSubjectReview](t, body).Status.UserInfo); diff != "" {
		t.Errorf("whoami differs from a TokenReview:\n%s", diff)
	}
}
