package acme

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/letsencrypt/pebble/v2/wfe"
	"golang.org/x/crypto/acme"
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
				w.renewalInfo = func([]byte) (RenewalInfo, error) {
					start := w.orders[len(w.orders)-1].at.Add(tc.start)
					return RenewalInfo{Start: start, End: start.Add(2 * day)}, nil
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
		w.renewalInfo = func([]byte) (RenewalInfo, error) {
			polls++
			start := begin.Add(60 * day)
			if time.Since(begin) > 3*time.Hour && len(w.orders) == 2 {
				start = begin.Add(-time.Hour)
			}
			return RenewalInfo{Start: start, End: start.Add(time.Minute), RetryAfter: 2 * time.Hour}, nil
		}
		var replaced []byte
		w.reject = func(o Order) error {
			if o.Account.Spec.Directory == real {
				replaced = o.Replaces
			}
			return nil
		}
		w.runLeader(5 * time.Hour)
		if len(w.orders) != 3 || w.orders[2].at.Sub(begin) != 4*time.Hour || polls != 4 || replaced == nil {
			t.Errorf("%d polls and the orders %v, want 4 polls and a replacement after 4 hours", polls, w.orders)
		}
	}, "web")
}

func TestRenewalSlowsDownIfEveryNewCertificateIsDue(t *testing.T) {
	withFakeEnv(t, func(w *fakeEnv) {
		past := time.Now().Add(-time.Hour)
		w.renewalInfo = func([]byte) (RenewalInfo, error) { return RenewalInfo{Start: past, End: past.Add(1)}, nil }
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
		w.reject = func(o Order) error {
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
	known := renewalHint{}.updated(chain, RenewalInfo{Start: now, End: now.Add(day), RetryAfter: time.Second}, nil, now)
	failed := known.updated(chain, RenewalInfo{}, errors.New("down"), now)
	failed = failed.updated(chain, RenewalInfo{}, errors.New("down"), now)
	if known.pollAt.Sub(now) != pollMin || failed.pollAt.Sub(now) != 2*pollMin || failed.renewAt != known.renewAt {
		t.Errorf("%+v, and after two errors %+v", known, failed)
	}
}

func TestACMEReadsRenewalInfoAndNamesWhatItReplaces(t *testing.T) {
	a := newTestCA(t)
	client := &ACME{Client: a.Client()}
	order := Order{Account: a.account(t, client), Hosts: []string{"shop.test"}}
	first, err := client.Sign(t.Context(), order, a.publish)
	if err != nil {
		t.Fatal(err)
	}
	window := func() RenewalInfo {
		info, err := client.RenewalInfo(t.Context(), a.URL+wfe.DirectoryPath, first.Chain)
		if err != nil {
			t.Fatal(err)
		}
		return info
	}
	if info := window(); info.Start.Before(time.Now()) || info.End.After(first.NotAfter) || info.RetryAfter == 0 {
		t.Errorf("of a new certificate: %+v", info)
	}
	block, _ := pem.Decode(first.Chain)
	owner, _ := client.client(order.Account)
	if err := owner.RevokeCert(t.Context(), nil, block.Bytes, acme.CRLReasonUnspecified); err != nil {
		t.Fatal(err)
	}
	if info := window(); info.Start.After(time.Now()) {
		t.Errorf("of a revoked certificate: %+v", info)
	}

	var orders []bool // whether each one names a certificate
	a.fault = func(_ http.ResponseWriter, r *http.Request) bool {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		var jws struct{ Payload string }
		_ = json.Unmarshal(body, &jws)
		payload, _ := base64.RawURLEncoding.DecodeString(jws.Payload)
		if strings.Contains(string(payload), `"identifiers"`) {
			orders = append(orders, strings.Contains(string(payload), `"replaces"`))
		}
		return false
	}
	order.Replaces = first.Chain
	for _, replaced := range []bool{false, true} { // the CA does not replace a certificate twice
		a.awaitOrder(t, block.Bytes, replaced)
		if _, err := client.Sign(t.Context(), order, a.publish); err != nil {
			t.Fatal(err)
		}
	}
	if want := []bool{true, true, false}; !slices.Equal(orders, want) {
		t.Errorf("the orders name a certificate: %v, want %v", orders, want)
	}

	a.fault = func(w http.ResponseWriter, _ *http.Request) bool {
		_, _ = io.WriteString(w, `{"newOrder": "/order"}`)
		return true
	}
	if _, err := client.RenewalInfo(t.Context(), a.URL, first.Chain); !errors.Is(err, ErrNoRenewalInfo) {
		t.Errorf("of a CA without renewal information: %v", err)
	}
}
