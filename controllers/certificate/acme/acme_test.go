package acme

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"
	"github.com/miekg/dns"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

// testCA is Let's Encrypt's test server on loopback, with a DNS server that resolves every host to a local router.
type testCA struct {
	*httptest.Server
	store *db.MemoryStore
	fault func(w http.ResponseWriter, r *http.Request) bool // intercepts a request by returning true; may be nil

	mu      sync.Mutex
	answers map[string]string // the router's responses, by path
}

func newTestCA(t *testing.T) *testCA {
	t.Helper()
	t.Setenv("PEBBLE_VA_NOSLEEP", "1")
	t.Setenv("PEBBLE_WFE_NONCEREJECT", "0") // the tests reject nonces themselves
	t.Setenv("PEBBLE_AUTHZREUSE", "0")
	a := &testCA{}
	router := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.answers[r.URL.Path] == "" {
			http.NotFound(w, r)
			return
		}
		_, _ = io.WriteString(w, a.answers[r.URL.Path])
	}))
	t.Cleanup(router.Close)
	quiet := log.New(io.Discard, "", 0)
	store := db.NewMemoryStore()
	a.store = store
	if err := store.AddBlockedDomain("blocked.test"); err != nil {
		t.Fatal(err)
	}
	checks := va.New(quiet, router.Listener.Addr().(*net.TCPAddr).Port, 0, false, loopbackDNS(t), store)
	signs := ca.New(quiet, store, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {}})
	front := wfe.New(quiet, store, checks, signs, []string{"pebble.test"}, true, false, 0, 0)
	pebble := front.Handler()
	a.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if a.fault == nil || !a.fault(w, r) {
			pebble.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(a.Close)
	return a
}

// awaitOrder waits until Pebble has stored the order of a certificate, and marked it as replaced or not. Pebble does
// both in the background, after it has issued a certificate.
func (a *testCA) awaitOrder(t *testing.T, der []byte, replaced bool) {
	t.Helper()
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if order, err := a.store.GetOrderByIssuedSerial(hex.EncodeToString(cert.SerialNumber.Bytes())); err == nil {
			order.RLock()
			done := order.IsReplaced == replaced
			order.RUnlock()
			if done {
				return
			}
		}
	}
	t.Fatalf("Pebble has no order with replaced = %t", replaced)
}

// loopbackDNS starts a DNS server for which every name is 127.0.0.1.
func loopbackDNS(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &dns.Server{Listener: listener, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		answer := new(dns.Msg).SetReply(q)
		if q.Question[0].Qtype == dns.TypeA {
			header := dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
			answer.Answer = []dns.RR{&dns.A{Hdr: header, A: net.IPv4(127, 0, 0, 1)}}
		}
		_ = w.WriteMsg(answer)
	})}
	go func() { _ = server.ActivateAndServe() }()
	t.Cleanup(func() { _ = server.Shutdown() })
	return listener.Addr().String()
}

// publish stands in for the store and the routers.
func (a *testCA) publish(_ context.Context, answers map[string]string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.answers = map[string]string{}
	for token, answer := range answers {
		a.answers["/.well-known/acme-challenge/"+token] = answer
	}
	return nil
}

// publisher is a Solver for HTTP-01.
type publisher func(ctx context.Context, responses map[string]string) error

func (publisher) TypeFor(string) string { return HTTP01 }

func (publish publisher) Solve(ctx context.Context, challenges []Challenge, validate Validate) error {
	responses := map[string]string{}
	for _, c := range challenges {
		responses[c.Token] = c.KeyAuthorization
	}
	if err := publish(ctx, responses); err != nil {
		return err
	}
	return validate(challenges)
}

func newKey() *ecdsa.PrivateKey {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	return key
}

func accountKey() []byte {
	der, _ := x509.MarshalPKCS8PrivateKey(newKey())
	return der
}

// account returns an account that is registered.
func (a *testCA) account(t *testing.T, client *Client) *object.CertificateAccount {
	t.Helper()
	var err error
	account := &object.CertificateAccount{
		Spec: object.CertificateAccountSpec{
			Directory: a.URL + wfe.DirectoryPath,
			Contact:   "ops@mainstay.test",
			Key:       accountKey(),
		},
	}
	if account.Status.URL, err = client.Register(t.Context(), account, nil); err != nil {
		t.Fatal(err)
	}
	return account
}

func TestACMEIssuesCertificateByHTTP01(t *testing.T) {
	a := newTestCA(t)
	client := &Client{HTTP: a.Client()}
	account := a.account(t, client)
	refused := 0
	a.fault = func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodPost || refused > 3 {
			return false
		}
		refused++
		problem(w, http.StatusBadRequest, "badNonce", "it is too old")
		return true
	}
	hosts := []string{"shop.test", "www.shop.test"}
	signed, err := client.Issue(t.Context(), Order{Account: account, Hosts: hosts, Key: newKey()}, publisher(a.publish))
	if err != nil {
		t.Fatal(err)
	}
	leaf := signed[0]
	if fmt.Sprint(leaf.DNSNames) != fmt.Sprint(hosts) || len(signed) == 1 {
		t.Errorf("the certificate is for %v, with %d signers", leaf.DNSNames, len(signed)-1)
	}
	if !leaf.NotAfter.After(time.Now()) {
		t.Errorf("it is valid until %s", leaf.NotAfter)
	}

	account.Spec.Contact = "others@mainstay.test"
	url, err := client.Register(t.Context(), account, nil)
	if err != nil || url != account.Status.URL {
		t.Errorf("with another contact, the account is %s (%v), want the same one", url, err)
	}
}

// problem responds with an error document.
func problem(w http.ResponseWriter, status int, kind, detail string) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.Header().Set("Replay-Nonce", "bm9uY2U")
	w.WriteHeader(status)
	const form = `{"type": "urn:ietf:params:acme:error:%s", "detail": %q, "instance": "https://authority.test/terms"}`
	fmt.Fprintf(w, form, kind, detail)
}

func TestACMEErrorsAreClassified(t *testing.T) {
	a := newTestCA(t)
	client := &Client{HTTP: a.Client()}
	account := a.account(t, client)
	unknown := account.DeepCopy()
	unknown.Spec.Key = accountKey()
	unknown.Status.URL = ""
	says := func(status int, kind, wait string) func(http.ResponseWriter, *http.Request) bool {
		return func(w http.ResponseWriter, r *http.Request) bool {
			if !strings.Contains(r.URL.Path, "order") {
				return false
			}
			w.Header().Set("Retry-After", wait)
			problem(w, status, kind, "because")
			return true
		}
	}
	silent := func(context.Context, map[string]string) error { return nil }
	for name, tc := range map[string]struct {
		host    string
		account *object.CertificateAccount
		publish publisher
		fault   func(http.ResponseWriter, *http.Request) bool
		want    Error // its message is a substring of the real one
	}{
		"a host that points elsewhere": {
			publish: silent,
			want:    Error{Message: "shop.test: validation failed", ValidationFailed: true},
		},
		"a host that is not allowed": {host: "blocked.test", want: Error{Message: "the CA rejected the " +
			"request: "}},
		"a limit": {
			fault: says(http.StatusTooManyRequests, "rateLimited", "3600"),
			want: Error{Message: "the CA's rate limit was " +
				"reached: because", RateLimited: true, RetryAfter: time.Hour},
		},
		"new terms": {
			fault: says(http.StatusForbidden, "userActionRequired", ""),
			want:  Error{Message: "new terms at https://authority.test/terms", CAProblem: true},
		},
		"an outage": {
			fault: says(http.StatusServiceUnavailable, "serverInternal", "120"),
			want:  Error{Message: "Service Unavailable", CAProblem: true, RetryAfter: 2 * time.Minute},
		},
		"a bad request": {
			fault: says(http.StatusBadRequest, "badCSR", ""),
			want:  Error{Message: "the CA rejected the request: because"},
		},
		"an account that is gone": {
			account: unknown,
			fault:   says(http.StatusBadRequest, "accountDoesNotExist", ""),
			want:    Error{Message: "no longer knows", CAProblem: true, NoAccount: true},
		},
	} {
		t.Run(name, func(t *testing.T) {
			order := Order{Account: account, Hosts: []string{"shop.test"}, Key: newKey()}
			if tc.host != "" {
				order.Hosts[0] = tc.host
			}
			if tc.account != nil {
				order.Account = tc.account
			}
			publish := publisher(a.publish)
			if tc.publish != nil {
				publish = tc.publish
			}
			a.fault = tc.fault
			_, err := client.Issue(t.Context(), order, publish)
			a.fault = nil
			if err == nil {
				t.Fatal("it signed")
			}
			got := *Classify(err)
			if !strings.Contains(got.Message, tc.want.Message) {
				t.Errorf("the message is %q, want %q", got.Message, tc.want.Message)
			}
			got.Message = tc.want.Message
			if got != tc.want {
				t.Errorf("%+v, want %+v", got, tc.want)
			}
		})
	}
}

func TestACMEReportsInvalidDirectory(t *testing.T) {
	page := testport.NewServer(t, http.NotFoundHandler())
	key := accountKey()
	client := &Client{HTTP: page.Client()}
	account := &object.CertificateAccount{Spec: object.CertificateAccountSpec{Directory: page.URL, Key: key}}
	if _, err := client.Register(t.Context(), account, nil); err == nil || !Classify(err).CAProblem {
		t.Errorf("a web page as a CA: %v", err)
	}
	page.Close()
	if _, err := client.Register(t.Context(), account, nil); err == nil || !Classify(err).CAProblem {
		t.Errorf("a CA that is away: %v", err)
	}
}
