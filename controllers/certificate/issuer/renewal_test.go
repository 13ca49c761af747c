package issuer

import (
	"errors"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/controllers/certificate/acme"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestRenewalFollowsTheSuggestedWindow(t *testing.T) {
	for name, tc := range map[string]struct{ start, earliest, latest time.Duration }{
		"earlier":          {20 * day, 20 * day, 22 * day},
		"later":            {70 * day, 70 * day, 72 * day},
		"after the expiry": {100 * day, 81 * day, 82 * day},
	} {
		t.Run(name, func(t *testing.T) {
			withFakeEnv(t, func(w *fakeEnv) {
				begin := time.Now()
				w.renewalInfo = func([]byte) (acme.RenewalInfo, error) {
					start := w.orders[len(w.orders)-1].at.Add(tc.start)
					return acme.RenewalInfo{Start: start, End: start.Add(2 * day)}, nil
				}
				w.runLeader(tc.latest)
				if len(w.orders) != 3 || w.orders[2].at.Sub(begin) < tc.earliest {
					t.Errorf("asked %v, want one renewal after %s", w.orders, tc.earliest)
				}
			}, "web")
		})
	}
}

func TestRenewalReplacesARevokedCertificateAfterRetryAfter(t *testing.T) {
	withFakeEnv(t, func(w *fakeEnv) {
		begin, polls := time.Now(), 0
		w.renewalInfo = func([]byte) (acme.RenewalInfo, error) {
			polls++
			start := begin.Add(60 * day)
			if time.Since(begin) > 3*time.Hour && len(w.orders) == 2 {
				start = begin.Add(-time.Hour)
			}
			return acme.RenewalInfo{Start: start, End: start.Add(time.Minute), RetryAfter: 2 * time.Hour}, nil
		}
		var replaced []byte
		w.reject = func(o acme.Order) error {
			if o.Account.Spec.Directory == real {
				replaced = o.Replaces
			}
			return nil
		}
		w.runLeader(5 * time.Hour)
		if len(w.orders) != 3 || w.orders[2].at.Sub(begin).Round(time.Second) != 4*time.Hour ||
			polls != 4 || replaced == nil {
			t.Errorf("%d polls and the orders %v, want 4 polls and a replacement after 4 hours", polls, w.orders)
		}
	}, "web")
}

func TestRenewalSlowsDownIfEveryNewCertificateIsDue(t *testing.T) {
	withFakeEnv(t, func(w *fakeEnv) {
		past := time.Now().Add(-time.Hour)
		window := acme.RenewalInfo{Start: past, End: past.Add(1)}
		w.renewalInfo = func([]byte) (acme.RenewalInfo, error) { return window, nil }
		w.runLeader(day)
		if len(w.orders) < 4 || len(w.orders) > 15 {
			t.Errorf("%d orders in a day", len(w.orders))
		}
	}, "web")
}

func TestRenewalIsRetriedSoonAfterAFailure(t *testing.T) {
	withFakeEnv(t, func(w *fakeEnv) {
		w.runLeader(day)
		first := w.certificate("web").Status.NotAfter
		failures := 0
		w.reject = func(o acme.Order) error {
			if failures++; failures == 1 {
				return failValidation(o)
			}
			return nil
		}
		w.runLeader(60 * day)
		if w.certificate("web").Status.NotAfter.Equal(first) {
			t.Errorf("not renewed a day after one failure: %v", w.orders)
		}
	}, "web")
}

func TestRenewalHintKeepsWindowAfterErrors(t *testing.T) {
	now, chain := time.Unix(1e9, 0), []byte("chain")
	window := acme.RenewalInfo{Start: now, End: now.Add(day), RetryAfter: time.Second}
	known := renewalHint{chain: chain}.updated(window, nil, now)
	failed := known.updated(acme.RenewalInfo{}, errors.New("down"), now)
	failed = failed.updated(acme.RenewalInfo{}, errors.New("down"), now)
	if known.pollAt.Sub(now) != pollMin || failed.pollAt.Sub(now) != 2*pollMin || failed.renewAt != known.renewAt {
		t.Errorf("%+v, and after two errors %+v", known, failed)
	}
}

func TestDeclaredCertificateIsReplacedIfRevoked(t *testing.T) {
	for spec, want := range map[string]int{"": 2, "renewBefore: 240h,": 1} {
		withFakeEnv(t, func(w *fakeEnv) {
			statetest.Put(w, w.store,
				parse[certapi.ClusterIssuer]("", "acme", "acme: {server: '"+real+"', solvers: [{http01: {}}]}"),
				parse[certapi.ManagedCertificate]("shop", "web",
					spec+`secretName: web-tls, dnsNames: [shop.example.com],
 privateKey: {algorithm: ECDSA}, issuerRef: {kind: ClusterIssuer, name: acme}`))
			begin := time.Now()
			w.renewalInfo = func([]byte) (acme.RenewalInfo, error) {
				start := begin.Add(70 * day)
				if time.Since(begin) > day && len(w.ordersSince(begin)) == 1 {
					start = begin
				}
				return acme.RenewalInfo{Start: start, End: start.Add(time.Minute)}, nil
			}
			w.runLeader(day)
			if c, _ := web(w.T, w.store); spec == "" && c.Status.RenewalTime.Sub(begin) != 60*day {
				t.Errorf("a later window has changed the status: %+v", c.Status)
			}
			w.runLeader(day)
			if got := w.ordersSince(begin); len(got) != want {
				t.Errorf("%q: the orders are %q, want %d", spec, got, want)
			}
		})
	}
}
