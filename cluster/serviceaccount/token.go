// Package serviceaccount signs and verifies the tokens of service accounts. A token is a JWT with Kubernetes' claims,
// and is valid only while its Pod and its account exist. The package keeps no state. Start at Sign and Verify.
package serviceaccount

import (
	"crypto/ecdsa"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
)

// Issuer is the issuer of all tokens, and the audience of tokens for the API.
const Issuer = "https://kubernetes.default.svc.cluster.local"

// clockSkew is how far a server's clock may be behind that of the server that signed a token.
const clockSkew = time.Hour

// ErrNotServiceAccountToken means that a token is not a service account token.
var ErrNotServiceAccountToken = errors.New("not a service account token")

// APIAudiences returns the audiences that the API accepts. Manifests use both.
func APIAudiences() []string { return []string{Issuer, "https://kubernetes.default.svc"} }

// Keys are the keys of one generation of the cluster's CA.
type Keys struct {
	Signer        *ecdsa.PrivateKey
	Trusted       []*ecdsa.PublicKey
	CA            []byte // the certificates that clients must trust, as PEM
	CAFingerprint string // the fingerprint of the CA bundle
}

// Claims are the content of a token.
type Claims struct {
	jwt.Claims
	Bound Binding `json:"kubernetes.io"`

	Signer *ecdsa.PublicKey `json:"-"` // set by Verify
}

// Extra returns the details that Kubernetes reports about the owner of a token. Old tokens lack some details.
func (c *Claims) Extra() map[string]authenticationv1.ExtraValue {
	extra := map[string]authenticationv1.ExtraValue{}
	add := func(name, prefix, value string) {
		if value != "" {
			extra["authentication.kubernetes.io/"+name] = []string{prefix + value}
		}
	}
	add("credential-id", "JTI=", c.ID)
	add("pod-name", "", c.Bound.Pod.Name)
	add("pod-uid", "", string(c.Bound.Pod.UID))
	add("node-name", "", c.Bound.Node.Name)
	add("node-uid", "", string(c.Bound.Node.UID))
	return extra
}

// Binding says whom a token was issued to. A token for a login to a secret store has no Pod and no node.
type Binding struct {
	Namespace string `json:"namespace"`
	Account   Ref    `json:"serviceaccount"`
	Pod       Ref    `json:"pod,omitzero"`
	Node      Ref    `json:"node,omitzero"`
}

// Ref names an object.
type Ref struct {
	Name string    `json:"name"`
	UID  types.UID `json:"uid,omitempty"`
}

// Bind returns the binding of a Pod's tokens, or an error if its account does not exist.
func Bind(r state.Reader, pod *corev1.Pod) (Binding, error) {
	b := Binding{
		Namespace: pod.Namespace,
		Account:   Ref{Name: podspec.AccountOf(&pod.Spec)},
		Pod:       Ref{Name: pod.Name, UID: pod.UID},
		Node:      Ref{Name: pod.Spec.NodeName},
	}
	if account, ok := state.Get[*corev1.ServiceAccount](r, b.accountKey()); ok {
		b.Account.UID = account.UID
	}
	if node, ok := state.Get[*corev1.Node](r, state.Key{Name: b.Node.Name}); ok {
		b.Node.UID = node.UID
	}
	return b, b.Check(r)
}

func (b Binding) accountKey() state.Key {
	return state.Key{Namespace: b.Namespace, Name: b.Account.Name}
}

// Check returns an error if the Pod or the account is gone. The account's uid is not compared: a cluster that is
// rebuilt from its repository keeps its Pods, but gives their accounts new uids. The default account always counts as
// existing, because a new namespace may get its first Pods before its default account is created.
func (b Binding) Check(r state.Reader) error {
	pod, ok := state.Get[*corev1.Pod](r, state.Key{Namespace: b.Namespace, Name: b.Pod.Name})
	if b.Pod != (Ref{}) && (!ok || pod.UID != b.Pod.UID || podspec.AccountOf(&pod.Spec) != b.Account.Name) {
		return fmt.Errorf("the token's Pod %s/%s no longer exists", b.Namespace, b.Pod.Name)
	}
	if _, ok := state.Get[*corev1.ServiceAccount](r, b.accountKey()); !ok && b.Account.Name != podspec.DefaultAccount {
		return fmt.Errorf("the ServiceAccount %s does not exist", b.accountKey())
	}
	return nil
}

// User returns the name by which RBAC knows the account.
func (b Binding) User() string { return "system:serviceaccount:" + b.Namespace + ":" + b.Account.Name }

// Groups returns the groups of the account.
func (b Binding) Groups() []string {
	return []string{"system:serviceaccounts", "system:serviceaccounts:" + b.Namespace}
}

// Sign returns a token that is valid from now until ttl has passed.
func (k Keys) Sign(b Binding, audience string, now time.Time, ttl time.Duration) (string, error) {
	return k.SignFor(b, []string{audience}, now, ttl)
}

// SignFor is like Sign, for several audiences.
func (k Keys) SignFor(b Binding, audiences []string, now time.Time, ttl time.Duration) (string, error) {
	key := jose.JSONWebKey{Key: k.Signer, KeyID: keyID(&k.Signer.PublicKey)}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	if err != nil {
		return "", fmt.Errorf("sign a token for %s: %w", b.User(), err)
	}
	token, err := jwt.Signed(signer).Claims(Claims{
		Claims: jwt.Claims{
			ID:        string(uuid.NewUUID()),
			Issuer:    Issuer,
			Subject:   b.User(),
			Audience:  audiences,
			IssuedAt:  jwt.NewNumericDate(now),
			NotBefore: jwt.NewNumericDate(now),
			Expiry:    jwt.NewNumericDate(now.Add(ttl)),
		},
		Bound: b,
	}).Serialize()
	if err != nil {
		return "", fmt.Errorf("sign a token for %s: %w", b.User(), err)
	}
	return token, nil
}

// Verify returns the claims of a token that a trusted key has signed for one of the audiences, and that has not
// expired. The caller must still call Check on the binding. Errors never contain the token.
func (k Keys) Verify(token string, audiences []string, now time.Time) (*Claims, error) {
	parsed, err := jwt.ParseSigned(token, []jose.SignatureAlgorithm{jose.ES256})
	var unverified jwt.Claims
	if err != nil || parsed.UnsafeClaimsWithoutVerification(&unverified) != nil || unverified.Issuer != Issuer {
		return nil, ErrNotServiceAccountToken
	}
	claims := &Claims{}
	signer := slices.IndexFunc(k.Trusted, func(key *ecdsa.PublicKey) bool { return parsed.Claims(key, claims) == nil })
	switch {
	case signer < 0:
		return nil, errors.New("the service account token was not signed by this cluster's CA")
	case !now.Before(claims.Expiry.Time()):
		return nil, errors.New("the service account token has expired: reload the token file")
	case now.Add(clockSkew).Before(claims.NotBefore.Time()):
		return nil, errors.New("the service account token is not valid yet: check the servers' clocks")
	case !slices.ContainsFunc(audiences, claims.Audience.Contains):
		return nil, fmt.Errorf("the service account token is for the audience %q, not %q", claims.Audience, audiences)
	}
	claims.Signer = k.Trusted[signer]
	return claims, nil
}

// Trusts reports whether tokens that a key has signed are still valid.
func (k Keys) Trusts(signer *ecdsa.PublicKey) bool {
	return slices.ContainsFunc(k.Trusted, func(key *ecdsa.PublicKey) bool { return key.Equal(signer) })
}
