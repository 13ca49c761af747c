package certificates

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func notHere(o Order) error { return &refusal{message: o.Hosts[0] + " leads elsewhere", hosts: true} }

func TestANewHostIsRehearsedAndItsCertificateRenewedInTime(t *testing.T) {
	inWorld(t, func(w *world) {
		begin := time.Now()
		w.lead(200 * day)
		want := []string{"staging web.example.com", "authority web.example.com", "authority web.example.com"}
		got := w.asks(begin)
		if len(got) != 5 || !slices.Equal(got[:3], want) {
			t.Fatalf("authorities were asked for %q, want a rehearsal, a certificate and three renewals", got)
		}
		for i, a := range w.asked[2:] {
			if since := a.at.Sub(w.asked[i+1].at); since < 57*day || since > 60*day {
				t.Errorf("renewed after %s, want two thirds of 90 days or a little less", since)
			}
		}
		c := w.certificate("web")
		if string(c.Status.Chain) != real || len(c.Status.Answers) > 0 || c.Status.Message != "" {
			t.Errorf("the certificate is %+v", c.Status)
		}
	}, "web")
}

func TestCertificatesMadeTogetherAreNotRenewedTogether(t *testing.T) {
	names := []string{"a", "b", "c", "d", "e", "f"}
	inWorld(t, func(w *world) {
		w.lead(70 * day)
		days := map[time.Duration]bool{}
		for _, a := range w.asked[2*len(names):] {
			days[a.at.Sub(w.asked[0].at)/(6*time.Hour)] = true
		}
		if len(days) < len(names)/2 {
			t.Errorf("%d certificates are renewed in %d quarters of a day", len(names), len(days))
		}
	}, names...)
}

func TestAHostThatLeadsElsewhereIsTriedEverMoreRarelyUntilItMoves(t *testing.T) {
	inWorld(t, func(w *world) {
		begin := time.Now()
		w.set(func() { w.refuse = notHere; w.leads["web.example.com"] = "198.51.100.1" })
		w.lead(time.Hour)
		if got := w.asks(begin); len(got) > 5 || slices.Contains(got, "authority web.example.com") {
			t.Errorf("in the first hour, authorities were asked for %q: want staging alone, five times at most", got)
		}
		w.lead(30 * day)
		if got := w.asks(begin); len(got) > 45 {
			t.Errorf("asked %d times in a month", len(got))
		}
		if got := w.certificate("web").Status.Message; got != "web.example.com leads elsewhere" {
			t.Errorf("users read %q", got)
		}
		w.set(func() { w.refuse = nil; delete(w.leads, "web.example.com") })
		w.lead(moveRest + lookEvery)
		if w.certificate("web").Status.Until == nil {
			t.Error("there is no certificate soon after the host has moved here")
		}
	}, "web")
}

func TestAHostWithoutADNSRecordIsNotAskedFor(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set(func() { w.resolve = func(string) error { return &net.DNSError{IsNotFound: true} } })
		w.lead(patience - lookEvery)
		if got := w.asks(time.Time{}); len(got) > 0 {
			t.Errorf("authorities were asked for %q", got)
		}
		if got := w.certificate("web").Status.Message; got != "web.example.com"+noRecord {
			t.Errorf("users read %q", got)
		}
		w.set(func() { w.resolve = nil })
		w.lead(2 * lookEvery)
		if c := w.certificate("web"); c.Status.Until == nil || c.Status.Message != "" {
			t.Errorf("the record exists, and the certificate is %+v", c.Status)
		}
	}, "web")
}

func TestCrashesAndNewLeadersMakeNobodyAskInALoop(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set(func() { w.working = func(ctx context.Context) { <-ctx.Done() } })
		for range 360 { // an hour in which leaders die in mid-request
			w.lead(10 * time.Second)
		}
		if got := w.asks(time.Time{}); len(got) < 2 || len(got) > 6 {
			t.Errorf("asked %d times in an hour, want a few", len(got))
		}
	}, "web")
}

func TestALimitIsRespectedAndHoldsUpNoOtherCertificate(t *testing.T) {
	inWorld(t, func(w *world) {
		const rest = 50 * time.Hour
		w.set(func() {
			w.refuse = func(o Order) error {
				if o.Account.Spec.Directory == real && o.Hosts[0] == "busy.example.com" {
					return &refusal{message: "too many", limited: true, after: rest}
				}
				return nil
			}
		})
		w.lead(rest - time.Minute)
		asked := 0
		for _, a := range w.asks(time.Time{}) {
			if a == "authority busy.example.com" {
				asked++
			}
		}
		if asked != 1 {
			t.Errorf("asked %d times before the limit was over", asked)
		}
		if w.certificate("web").Status.Until == nil {
			t.Error("another certificate waits")
		}
		w.set(func() { w.refuse = nil })
		w.lead(time.Hour)
		if w.certificate("busy").Status.Until == nil {
			t.Error("there is no certificate after the limit is over")
		}
	}, "busy", "web")
}

func TestAnOutageOfTheAuthorityDelaysNobodyAfterwards(t *testing.T) {
	var names []string
	for i := range 50 {
		names = append(names, fmt.Sprintf("h%d", i))
	}
	inWorld(t, func(w *world) {
		w.set(func() { w.refuse = func(Order) error { return errors.New("connection refused") } })
		w.lead(3 * day)
		if got := len(w.asks(time.Time{})); got > 2*atOnce*(72+10) {
			t.Errorf("asked %d times while the authorities were away", got)
		}
		w.set(func() { w.refuse = nil })
		w.lead(outageMax + time.Hour)
		for _, name := range names {
			if w.certificate(name).Status.Until == nil {
				t.Errorf("%s has no certificate: %+v", name, w.certificate(name).Status)
			}
		}
	}, names...)
}

func TestACertificateOfAnotherAuthorityOrForFewerHostsIsReplaced(t *testing.T) {
	inWorld(t, func(w *world) {
		w.lead(time.Hour)
		statetest.Update(w, w.store, func(tx *state.Txn) {
			c := w.certificate("web").DeepCopy()
			c.Spec.Hosts = []string{"web.example.com", "www.example.com"}
			tx.Update(c)
		})
		w.lead(time.Hour)
		if got := w.certificate("web").Status.For; len(got) != 2 {
			t.Errorf("the certificate is for %v", got)
		}
		before := len(w.asks(time.Time{}))
		statetest.Update(w, w.store, func(tx *state.Txn) {
			c := w.certificate("web").DeepCopy()
			c.Spec.Hosts = []string{"www.example.com"}
			tx.Update(c)
		})
		w.lead(time.Hour)
		if got := w.asks(time.Time{}); len(got) > before {
			t.Errorf("one for more hosts is good enough, and yet %q were asked for", got[before:])
		}
	}, "web")
}

func TestAnAuthorityThatFailsForOneHostAloneIsNotAskedInALoop(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set(func() {
			w.refuse = func(o Order) error {
				if o.Hosts[0] == "odd.example.com" {
					return &refusal{message: "internal error", authority: true}
				}
				return nil
			}
		})
		w.lead(10 * day)
		if got := len(w.asks(time.Time{})); got > 10*26 {
			t.Errorf("asked %d times in ten days", got)
		}
		if w.certificate("web").Status.Until == nil {
			t.Error("another certificate waits")
		}
	}, "odd", "web")
}

func TestAnotherAuthorityIsAskedAtOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set(func() {
			w.refuse = func(o Order) error {
				if o.Account.Spec.Directory == staging {
					return &refusal{message: "not for you"}
				}
				return nil
			}
		})
		w.lead(10 * day)
		const other = "https://other.invalid/directory"
		statetest.Update(w, w.store, func(tx *state.Txn) {
			c := tables.Cluster(tx).DeepCopy()
			c.Spec.Certificates = &object.CertificatesSpec{Authority: other, AcceptTerms: true}
			tx.Update(c)
		})
		w.lead(2 * lookEvery)
		if got := w.certificate("web").Status.Authority; got != other {
			t.Errorf("the certificate is of %q", got)
		}
	}, "web")
}
