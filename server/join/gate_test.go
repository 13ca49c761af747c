package join_test

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/jointoken"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// gate is a Gate with a clock that only the test moves.
type gate struct {
	*join.Gate
	now time.Time
	log bytes.Buffer
}

func newGate(t *testing.T, objects ...object.Object) *gate {
	t.Helper()
	g := &gate{now: time.Now()}
	clock := func() time.Time { return g.now }
	ca, err := pki.Open(t.TempDir(), clock)
	if err != nil {
		t.Fatal(err)
	}
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Status.Level = object.NodePoolsLevel
	g.Gate = join.NewGate(join.Config{
		Store: statetest.New(t, append([]object.Object{cluster}, objects...)...),
		CA:    ca,
		Clock: clock,
		Log:   slog.New(slog.NewTextHandler(&g.log, nil)),
	})
	return g
}

func (g *gate) token(t *testing.T, wanted join.TokenRequest) jointoken.Token {
	t.Helper()
	if wanted.TTL == 0 {
		wanted.TTL = time.Hour
	}
	text, err := g.CreateToken(t.Context(), wanted)
	if err != nil {
		t.Fatal(err)
	}
	token, err := jointoken.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// from is an address that belongs to no server.
var from = netip.MustParseAddr("192.0.2.7")

func (g *gate) joinNode(t *testing.T, token, node string) (*x509.Certificate, error) {
	t.Helper()
	request, _, err := pki.NewCSR()
	if err != nil {
		t.Fatal(err)
	}
	got, err := g.Join(t.Context(), nodeproto.JoinRequest{Token: token, Node: node, Request: string(request)}, from)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode([]byte(got.Certificate))
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return cert, nil
}

func TestNodeCertificateHasNameAndSourceAddress(t *testing.T) {
	g := newGate(t, &object.Server{
		ObjectMeta: metav1.ObjectMeta{Name: "s1"},
		Spec:       object.ServerSpec{Address: "192.0.2.1:7443"},
	})
	cert, err := g.joinNode(t, g.token(t, join.TokenRequest{Role: object.RoleAgent}).String(), "n1")
	if err != nil {
		t.Fatal(err)
	}
	if s := cert.Subject; s.CommonName != "n1" || len(s.Organization) != 1 || s.Organization[0] != pki.GroupNodes {
		t.Errorf("the certificate is for %v", s)
	}
	if len(cert.DNSNames) != 1 || cert.DNSNames[0] != pki.NodeHost("n1") || len(cert.IPAddresses) != 1 ||
		cert.IPAddresses[0].String() != from.String() {
		t.Errorf("the certificate is valid for %v %v", cert.DNSNames, cert.IPAddresses)
	}
}

func TestNodeCertificateOmitsServerAddress(t *testing.T) {
	g := newGate(t, &object.Server{
		ObjectMeta: metav1.ObjectMeta{Name: "s1"},
		Spec:       object.ServerSpec{Address: from.String() + ":7443"},
	})
	cert, err := g.joinNode(t, g.token(t, join.TokenRequest{Role: object.RoleAgent}).String(), "n1")
	if err != nil || len(cert.IPAddresses) != 0 {
		t.Errorf("it is good for %v, %v", cert.IPAddresses, err)
	}
}

// If a server's address is a name, it may be at any of the name's addresses, or anywhere if the name cannot be
// resolved.
func TestNodeCertificateOmitsResolvedServerAddress(t *testing.T) {
	local := netip.MustParseAddr("127.0.0.1")
	for name, want := range map[string]int{"localhost:7443": 1, "nowhere.invalid:7443": 0} {
		g := newGate(t, &object.Server{
			ObjectMeta: metav1.ObjectMeta{Name: "s1"},
			Spec:       object.ServerSpec{Address: name, Endpoint: local.String() + ":7443"},
		})
		cert, err := g.joinNode(t, g.token(t, join.TokenRequest{Role: object.RoleAgent}).String(), "n1")
		if err != nil || len(cert.IPAddresses) != want {
			t.Errorf("with a server at %s the certificate is valid for %v, %v", name, cert.IPAddresses, err)
		}
	}
	g := newGate(t, &object.Server{
		ObjectMeta: metav1.ObjectMeta{Name: "s1"},
		Spec:       object.ServerSpec{Address: "localhost:7443", Endpoint: from.String() + ":7443"},
	})
	if cert, err := g.joinNode(t, g.token(t, join.TokenRequest{Role: object.RoleAgent}).String(), "n1"); err != nil ||
		len(cert.IPAddresses) != 0 {
		t.Errorf("at a server's endpoint for Pods the certificate is valid for %v, %v", cert.IPAddresses, err)
	}
}

// rejectionCase is an attempt to join that must fail.
type rejectionCase struct {
	wanted join.TokenRequest
	spoil  func(t *testing.T, g *gate, token jointoken.Token) string // returns the token to present; may be nil
	node   string                                                    // "" is n1
	code   int32
	says   string
}

var rejectionCases = map[string]rejectionCase{
	"wrong role": {
		wanted: join.TokenRequest{Role: object.RoleServer},
		code:   http.StatusForbidden,
		says:   "is for the role server",
	},
	"expired": {
		wanted: join.TokenRequest{Role: object.RoleAgent},
		code:   http.StatusForbidden,
		says:   "expired at",
		spoil: func(_ *testing.T, g *gate, token jointoken.Token) string {
			g.now = g.now.Add(time.Hour)
			return token.String()
		},
	},
	"revoked": {
		wanted: join.TokenRequest{Role: object.RoleAgent},
		code:   http.StatusForbidden,
		says:   "revoked",
		spoil: func(t *testing.T, g *gate, token jointoken.Token) string {
			if known, err := g.RevokeToken(t.Context(), token.ID); !known || err != nil {
				t.Fatal(known, err)
			}
			return token.String()
		},
	},
	"used up": {
		wanted: join.TokenRequest{Role: object.RoleAgent, Once: true},
		code:   http.StatusForbidden,
		says:   "has already been used",
		spoil: func(t *testing.T, g *gate, token jointoken.Token) string {
			if _, err := g.joinNode(t, token.String(), "first"); err != nil {
				t.Fatal(err)
			}
			return token.String()
		},
	},
	"another secret": {
		wanted: join.TokenRequest{Role: object.RoleAgent},
		code:   http.StatusUnauthorized,
		says:   "unknown token",
		spoil: func(_ *testing.T, _ *gate, token jointoken.Token) string {
			return token.String() + "x"
		},
	},
	"unknown": {
		wanted: join.TokenRequest{Role: object.RoleAgent},
		code:   http.StatusUnauthorized,
		says:   "unknown token",
		spoil: func(_ *testing.T, _ *gate, token jointoken.Token) string {
			return strings.Replace(token.String(), token.ID, "aaaaaaaa", 1)
		},
	},
	"no token": {
		wanted: join.TokenRequest{Role: object.RoleAgent},
		code:   http.StatusUnauthorized,
		says:   "not a join token",
		spoil:  func(*testing.T, *gate, jointoken.Token) string { return "password" },
	},
	"name of a node": {
		wanted: join.TokenRequest{Role: object.RoleAgent},
		node:   "there",
		code:   http.StatusConflict,
		says:   "--node-name",
	},
	"impossible name": {
		wanted: join.TokenRequest{Role: object.RoleAgent},
		node:   "N1/..",
		code:   http.StatusBadRequest,
		says:   "is not a valid node name",
	},
}

// Each rejection says what is wrong and what to do. The log names the host, but never the token's secret.
func TestJoinRejectsInvalidTokens(t *testing.T) {
	ready := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "there"}}
	ready.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	for name, tc := range rejectionCases {
		t.Run(name, func(t *testing.T) {
			g := newGate(t, ready)
			token := g.token(t, tc.wanted)
			presented := token.String()
			if tc.spoil != nil {
				presented = tc.spoil(t, g, token)
			}
			_, err := g.joinNode(t, presented, cmp.Or(tc.node, "n1"))
			status, ok := err.(apierrors.APIStatus)
			if !ok || status.Status().Code != tc.code || !strings.Contains(err.Error(), tc.says) {
				t.Errorf("err = %v, want %d with %q", err, tc.code, tc.says)
			}
			if !strings.Contains(g.log.String(), from.String()) {
				t.Errorf("the refusal is not logged with its address:\n%s", &g.log)
			}
			secret := presented[strings.LastIndex(presented, ".")+1:]
			if strings.Contains(g.log.String()+fmt.Sprint(err), secret) {
				t.Error("the secret is in the log or the error")
			}
		})
	}
}

func TestGitAuthenticationHidesTokenExistence(t *testing.T) {
	g := newGate(t)
	parts := strings.Split(g.token(t, join.TokenRequest{Role: object.RoleServer}).String(), ".")
	parts[3] = "guessed"
	_, exists := g.AuthenticateGit(strings.Join(parts, "."))
	parts[2] = "aaaaaaaa"
	_, missing := g.AuthenticateGit(strings.Join(parts, "."))
	if exists == nil || missing == nil || exists.Error() != missing.Error() {
		t.Errorf("a wrong secret gets %q, but an unknown token gets %q", exists, missing)
	}
}

func TestJoinMayReplaceNotReadyNode(t *testing.T) {
	gone := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}, Status: corev1.NodeStatus{
		Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}}}}
	g := newGate(t, gone)
	if _, err := g.joinNode(t, g.token(t, join.TokenRequest{Role: object.RoleAgent}).String(), "n1"); err != nil {
		t.Error(err)
	}
}

// If many hosts use a one-time token concurrently, exactly one joins.
func TestOneTimeTokenAdmitsOneNode(t *testing.T) {
	const machines = 16
	g := newGate(t)
	token := g.token(t, join.TokenRequest{Role: object.RoleAgent, Once: true}).String()
	var in sync.Map
	var all sync.WaitGroup
	for i := range machines {
		all.Go(func() {
			if cert, err := g.joinNode(t, token, "n"+string(rune('a'+i))); err == nil {
				in.Store(cert.Subject.CommonName, true)
			}
		})
	}
	all.Wait()
	var names []any
	in.Range(func(name, _ any) bool { names = append(names, name); return true })
	if len(names) != 1 {
		t.Errorf("%v got in, want one", names)
	}
	if list := g.Tokens(); len(list) != 1 || list[0].Uses != 1 || list[0].State != "used" {
		t.Errorf("the token is listed as %+v", list)
	}
}

func TestJoinIsRateLimited(t *testing.T) {
	g := newGate(t)
	var last error
	for range 200 {
		_, last = g.Join(t.Context(), nodeproto.JoinRequest{Token: "guess", Node: "n1"}, from)
	}
	if !apierrors.IsTooManyRequests(last) {
		t.Errorf("after 200 attempts: %v, want too many requests", last)
	}
	neighbor := netip.MustParseAddr("192.0.2.8")
	other, err := g.Join(t.Context(), nodeproto.JoinRequest{Token: "guess", Node: "n1"}, neighbor)
	if apierrors.IsTooManyRequests(err) {
		t.Errorf("attempts from one address limit another address: %v, %v", other, err)
	}
	addresses := netip.MustParseAddr("10.0.0.0")
	for range 10000 {
		addresses = addresses.Next()
		_, last = g.Join(t.Context(), nodeproto.JoinRequest{Token: "guess", Node: "n1"}, addresses)
	}
	if !apierrors.IsTooManyRequests(last) {
		t.Errorf("after an attempt from each of 10000 addresses: %v, want too many requests", last)
	}
}

func TestTokenSecretIsNotStored(t *testing.T) {
	g := newGate(t)
	token := g.token(t, join.TokenRequest{Role: object.RoleAgent}).String()
	var stored bytes.Buffer
	if err := g.Store.View().Persist(&stored); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(stored.String(), token[strings.LastIndex(token, ".")-8:strings.LastIndex(token, ".")]) {
		t.Fatal("the token is not in the store at all")
	}
	if strings.Contains(stored.String(), token[strings.LastIndex(token, ".")+1:]) {
		t.Error("the secret is in the store")
	}
	if n := state.Len[*object.JoinToken](g.Store.View()); n != 1 {
		t.Errorf("%d tokens", n)
	}
}

func TestCreateTokenRejectsInvalidRequests(t *testing.T) {
	g := newGate(t)
	for _, wanted := range []join.TokenRequest{{Role: "king", TTL: time.Hour}, {Role: object.RoleAgent}, {
		Role: object.RoleAgent,
		TTL:  10_000 * time.Hour,
	}} {
		if token, err := g.CreateToken(t.Context(), wanted); err == nil {
			t.Errorf("%+v gave token %s", wanted, token)
		}
	}
}
