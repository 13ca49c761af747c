package issuer

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/certificate/acme"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const (
	real    = "https://authority.invalid/directory"
	staging = "https://staging.invalid/directory"
	day     = 24 * time.Hour
)

// fakeEnv is a cluster with CAs and DNS, in virtual time.
type fakeEnv struct {
	*testing.T
	store *state.Store

	mu             sync.Mutex
	orders         []orderRecord
	registrations  int
	registerErr    error
	reject         func(acme.Order) error    // nil: CAs sign everything
	dns            map[string]string         // DNS overrides by host; other hosts point to the cluster
	beforeResponse func(ctx context.Context) // runs before a CA responds; may be nil
	resolve        func(host string) error   // injects DNS errors; may be nil

	renewalInfo func(chain []byte) (acme.RenewalInfo, error) // nil: CAs have no renewal information
}

// orderRecord records one certificate request to a CA.
type orderRecord struct {
	at        time.Time
	directory string
	host      string // the first one
}

func (w *fakeEnv) Register(context.Context, *object.CertificateAccount, *acme.Binding) (string, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.registrations++
	return "account", w.registerErr
}

func (w *fakeEnv) Issue(ctx context.Context, o acme.Order, solver acme.Solver) ([]*x509.Certificate, error) {
	w.mu.Lock()
	w.orders = append(w.orders, orderRecord{time.Now(), o.Account.Spec.Directory, o.Hosts[0]})
	refuse, working := w.reject, w.beforeResponse
	w.mu.Unlock()
	if working != nil {
		working(ctx)
	}
	if refuse != nil {
		if err := refuse(o); err != nil {
			return nil, err
		}
	}
	challenges := []acme.Challenge{{Host: o.Hosts[0], Token: "token", KeyAuthorization: "answer"}}
	if err := solver.Solve(ctx, challenges, func([]acme.Challenge) error { return nil }); err != nil {
		return nil, err
	}
	template := &x509.Certificate{DNSNames: o.Hosts, NotBefore: time.Now(), NotAfter: time.Now().Add(90 * day)}
	template.Subject.CommonName = o.Account.Spec.Directory
	return x509.ParseCertificates(must(x509.CreateCertificate(rand.Reader, template, template, o.Key.Public(), o.Key)))
}

func (w *fakeEnv) RenewalInfo(_ context.Context, _ string, chain []byte) (acme.RenewalInfo, error) {
	if w.renewalInfo == nil {
		return acme.RenewalInfo{}, acme.ErrNoRenewalInfo
	}
	return w.renewalInfo(chain)
}

func (w *fakeEnv) lookup(_ context.Context, host string) ([]string, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.resolve != nil {
		if err := w.resolve(host); err != nil {
			return nil, err
		}
	}
	if at := w.dns[host]; at != "" {
		return []string{at}, nil
	}
	return []string{"192.0.2.1"}, nil
}

func (w *fakeEnv) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// ordersSince returns the requests made since a time, each as "directory host".
func (w *fakeEnv) ordersSince(since time.Time) (all []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range w.orders {
		if !a.at.Before(since) {
			name, _, _ := strings.Cut(strings.TrimPrefix(a.directory, "https://"), ".")
			all = append(all, name+" "+a.host)
		}
	}
	return all
}

func (w *fakeEnv) certificate(name string) *object.Certificate {
	c, ok := state.Get[*object.Certificate](w.store.View(), state.Key{Namespace: "shop", Name: name})
	if !ok {
		w.Fatalf("there is no certificate %s", name)
	}
	return c
}

// runLeader runs a leader for a while.
func (w *fakeEnv) runLeader(d time.Duration) {
	anywhere := func(*object.CertificatesSpec) netguard.Rule { return netguard.Rule{} }
	leadWith(w.T, w.store, Config{Keys: &clusterkey.Ring{}, CANetwork: anywhere, ca: w, lookup: w.lookup}, d)
}

// withFakeEnv runs a test in a cluster that needs certificates with these names, each for NAME.example.com.
func withFakeEnv(t *testing.T, test func(*fakeEnv), names ...string) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
		cluster.Status.Level = object.Level
		cluster.Spec.Certificates = &object.CertificatesSpec{Authority: real, Staging: staging, AcceptTerms: true}
		w := &fakeEnv{T: t, store: statetest.New(t, cluster), dns: map[string]string{}}
		for _, name := range names {
			statetest.Put(t, w.store, &object.Certificate{
				ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name},
				Spec:       object.CertificateSpec{Hosts: []string{name + ".example.com"}, Authority: real},
			})
		}
		test(w)
	})
}
