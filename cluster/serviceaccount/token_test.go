package serviceaccount

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func newKeys(t *testing.T, former ...*ecdsa.PublicKey) Keys {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return Keys{Signer: key, Trusted: append(former, &key.PublicKey)}
}

func TestTokenIsValidOnlyForItsKeyAudienceAndTime(t *testing.T) {
	keys, noon := newKeys(t), time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	token, err := keys.Sign(Binding{Namespace: "shop", Account: Ref{Name: "web"}}, "vault", noon, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	unsigned := token[:strings.LastIndex(token, ".")+1]
	for name, tc := range map[string]struct {
		keys            Keys
		token, audience string
		age             time.Duration
		want            string // part of the error
	}{
		"valid":             {keys, token, "vault", time.Hour - time.Second, ""},
		"during a rotation": {newKeys(t, keys.Trusted...), token, "vault", 0, ""},
		"after a rotation":  {newKeys(t), token, "vault", 0, "not signed by this cluster"},
		"no signature":      {keys, unsigned, "vault", 0, "not signed by this cluster"},
		"expired":           {keys, token, "vault", time.Hour, "expired"},
		"from the future":   {keys, token, "vault", -2 * time.Hour, "not valid yet"},
		"another audience":  {keys, token, Issuer, 0, "is for the audience"},
		"no JWT":            {keys, "abc", "vault", 0, ErrNotServiceAccountToken.Error()},
	} {
		claims, err := tc.keys.Verify(tc.token, []string{tc.audience}, noon.Add(tc.age))
		switch {
		case tc.want == "" && (err != nil || claims.Subject != "system:serviceaccount:shop:web"):
			t.Errorf("%s: claims %+v, err %v", name, claims, err)
		case tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)):
			t.Errorf("%s: err = %v, want %q", name, err, tc.want)
		}
	}
}

func TestTokenIsInvalidWithoutItsPodOrAccount(t *testing.T) {
	meta := metav1.ObjectMeta{Namespace: "shop", Name: "web", UID: "1"}
	account := &corev1.ServiceAccount{ObjectMeta: meta}
	pod := &corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{ServiceAccountName: "web"}}
	successor := pod.DeepCopy()
	successor.UID = "2"
	binding := Binding{Namespace: "shop", Account: Ref{Name: "web"}, Pod: Ref{Name: "web", UID: "1"}}
	for name, tc := range map[string]struct {
		objects []object.Object
		valid   bool
	}{
		"both exist":  {[]object.Object{account.DeepCopy(), pod.DeepCopy()}, true},
		"no account":  {[]object.Object{pod.DeepCopy()}, false},
		"no Pod":      {[]object.Object{account.DeepCopy()}, false},
		"another Pod": {[]object.Object{account.DeepCopy(), successor}, false},
	} {
		store := statetest.Run(t, state.New(statetest.Schema(), time.Now), tc.objects...)
		if err := binding.Check(store.View()); (err == nil) != tc.valid {
			t.Errorf("%s: err = %v", name, err)
		}
	}
}
