package certificates

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const (
	real    = "https://authority.invalid/directory"
	staging = "https://staging.invalid/directory"
	day     = 24 * time.Hour
)

// world is a cluster with authorities and DNS, in virtual time.
type world struct {
	*testing.T
	store *state.Store

	mu      sync.Mutex
	asked   []ask
	refuse  func(Order) error         // nil: authorities sign everything
	leads   map[string]string         // DNS overrides by host; other hosts point to the cluster
	working func(ctx context.Context) // runs before an authority answers; may be nil
	resolve func(host string) error   // injects DNS errors; may be nil
}

// ask records one certificate request to an authority.
type ask struct {
	at        time.Time
	directory string
	host      string // the first one
}

func (w *world) Register(context.Context, *object.CertificateAccount) (string, error) {
	return "account", nil
}

func (w *world) Sign(ctx context.Context, o Order, publish Publish) (*Signed, error) {
	w.mu.Lock()
	w.asked = append(w.asked, ask{time.Now(), o.Account.Spec.Directory, o.Hosts[0]})
	refuse, working := w.refuse, w.working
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
	return &Signed{
		Chain: []byte(o.Account.Spec.Directory),
		Key:   []byte("key"),
		From:  time.Now(),
		Until: time.Now().Add(90 * day),
	}, nil
}

func (w *world) lookup(_ context.Context, host string) ([]string, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.resolve != nil {
		if err := w.resolve(host); err != nil {
			return nil, err
		}
	}
	if at := w.leads[host]; at != "" {
		return []string{at}, nil
	}
	return []string{"192.0.2.1"}, nil
}

func (w *world) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// asks returns the requests made since a time, each as "directory host".
func (w *world) asks(since time.Time) (all []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range w.asked {
		if !a.at.Before(since) {
			name, _, _ := strings.Cut(strings.TrimPrefix(a.directory, "https://"), ".")
			all = append(all, name+" "+a.host)
		}
	}
	return all
}

func (w *world) certificate(name string) *object.Certificate {
	c, ok := state.Get[*object.Certificate](w.store.View(), state.Key{Namespace: "shop", Name: name})
	if !ok {
		w.Fatalf("there is no certificate %s", name)
	}
	return c
}

// lead runs a leader for a while.
func (w *world) lead(d time.Duration) {
	ctx, cancel := context.WithTimeout(w.Context(), d)
	defer cancel()
	_ = Run(ctx, Config{Store: w.store, Log: slog.New(slog.DiscardHandler), Ask: w, Lookup: w.lookup})
}

// inWorld runs a test in a cluster that needs certificates with these names, each for NAME.example.com.
func inWorld(t *testing.T, test func(*world), names ...string) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
		cluster.Status.Level = object.Level
		cluster.Spec.Certificates = &object.CertificatesSpec{Authority: real, Staging: staging, AcceptTerms: true}
		w := &world{T: t, store: statetest.New(t, cluster), leads: map[string]string{}}
		for _, name := range names {
			statetest.Put(t, w.store, &object.Certificate{
				ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name},
				Spec:       object.CertificateSpec{Hosts: []string{name + ".example.com"}, Authority: real},
			})
		}
		test(w)
	})
}
