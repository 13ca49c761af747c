package acme

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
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
	reject         func(Order) error         // nil: CAs sign everything
	dns            map[string]string         // DNS overrides by host; other hosts point to the cluster
	beforeResponse func(ctx context.Context) // runs before a CA responds; may be nil
	resolve        func(host string) error   // injects DNS errors; may be nil

	renewalInfo func(chain []byte) (RenewalInfo, error) // nil: CAs have no renewal information
}

// orderRecord records one certificate request to a CA.
type orderRecord struct {
	at        time.Time
	directory string
	host      string // the first one
}

func (w *fakeEnv) Register(context.Context, *object.CertificateAccount) (string, error) {
	return "account", nil
}

func (w *fakeEnv) Sign(ctx context.Context, o Order, publish Publish) (*IssuedCertificate, error) {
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
	if err := publish(ctx, map[string]string{"token": "answer"}); err != nil {
		return nil, err
	}
	return &IssuedCertificate{
		Chain:     []byte(o.Account.Spec.Directory + " " + time.Now().String()),
		Key:       []byte("key"),
		NotBefore: time.Now(),
		NotAfter:  time.Now().Add(90 * day),
	}, nil
}

func (w *fakeEnv) RenewalInfo(_ context.Context, _ string, chain []byte) (RenewalInfo, error) {
	if w.renewalInfo == nil {
		return RenewalInfo{}, ErrNoRenewalInfo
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
	ctx, cancel := context.WithTimeout(w.Context(), d)
	defer cancel()
	_ = Run(ctx, Config{Store: w.store, Log: slog.New(slog.DiscardHandler), CA: w, Lookup: w.lookup})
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
