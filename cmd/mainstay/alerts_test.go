//go:build linux

package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/controllers/alerts"
)

func TestAlertsListsReceiversAndProblems(t *testing.T) {
	var out strings.Builder
	err := printAlerts(&out, alerts.Status{
		Receivers: []alerts.ReceiverStatus{{Name: "ops", Type: "slack", Firing: 1, Queued: 2, Error: "it is gone"}},
		Problems: []alerts.ProblemStatus{
			{Status: "firing", Severity: "warning", Subject: "Node n1", Cause: "NotReady", Receivers: []string{"ops"}},
		},
	})
	const want = `RECEIVER   TYPE    FIRING   QUEUED   ERROR
ops        slack   1        2        it is gone

SUBJECT   SEVERITY   STATUS   RECEIVERS   CAUSE
Node n1   warning    firing   ops         NotReady
`
	if diff := cmp.Diff(want, out.String()); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}

func TestAlertsExplainsWhyAnAlertOutlastsItsProblem(t *testing.T) {
	for firing, want := range []bool{false, true} {
		var out strings.Builder
		err := printAlerts(&out, alerts.Status{Receivers: []alerts.ReceiverStatus{{Name: "ops", Firing: firing}}})
		if got := strings.Contains(out.String(), "until the recovery has lasted"); got != want || err != nil {
			t.Errorf("with %d firing alerts, it prints %q, %v", firing, out.String(), err)
		}
	}
}

func TestAlertsTestFailsIfAnyDeliveryFails(t *testing.T) {
	results := []alerts.TestResult{{Receiver: "ops"}, {Receiver: "mail", Error: "it is gone"}}
	got := fmt.Sprint(failedTests(results[:1]), failedTests(results))
	if got != "<nil> the test alert did not reach mail" {
		t.Errorf("got %s", got)
	}
}
