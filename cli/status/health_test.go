package status

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/rest"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/health/quorum"
)

func checkOf(kind, name string, state health.State, text string, dependsOn ...health.Ref) health.Check {
	subject := health.Ref{Kind: kind, Namespace: "default", Name: name}
	if kind == "Node" || kind == "Server" || kind == "Revision" {
		subject.Namespace = ""
	}
	command := "mainstay describe " + strings.ToLower(kind) + " " + name
	return health.Check{
		Subject:   subject,
		State:     state,
		Since:     testNow.Add(-5 * time.Minute),
		Steps:     []health.Step{{Ref: subject, Text: text, Command: command}},
		DependsOn: dependsOn,
	}
}

func advisory(check health.Check) health.Check {
	check.Advisory = true
	return check
}

func reportOf(checks ...health.Check) health.Report {
	return health.NewChecks("demo", testNow.Add(-3*time.Hour), checks...).Report(nil)
}

// outage returns the checks of a database that is down and takes other things with it, and of some lesser problems.
func outage() []health.Check {
	drained := checkOf("Node", "old1", health.Suspended, "node old1 is drained")
	db := checkOf("StatefulSet", "db", health.Down, "Pod db-0 is Pending", drained.Subject)
	return []health.Check{
		drained,
		db,
		checkOf("Deployment", "web", health.Down, "Deployment default/web has 0 of 2 Pods ready", db.Subject),
		checkOf("Service", "db", health.Down, "Service default/db has no ready Pod", db.Subject),
		checkOf("CronJob", "backup", health.Degraded, "its last 3 runs\nfailed\x1b[2J"),
		checkOf("Deployment", "api", health.Progressing, "Deployment default/api has 1 of 3 Pods updated"),
		checkOf("Deployment", "old", health.Suspended, "Deployment default/old is scaled to zero"),
	}
}

func TestHealthOutput(t *testing.T) {
	limited := reportOf()
	limited.Namespaces, limited.Hidden = []string{"shop"}, []string{"nodes", "servers"}
	var many []health.Check
	for i := range 5000 {
		many = append(many, checkOf("Pod", fmt.Sprint(i), health.States()[i%4+1], "it is not ready"))
	}
	for name, report := range map[string]health.Report{
		"health-calm":    reportOf(),
		"health-outage":  reportOf(outage()...),
		"health-limited": limited,
		"health-many":    reportOf(many...),
	} {
		var b strings.Builder
		if err := printHealth(&b, report, testNow); err != nil {
			t.Fatal(err)
		}
		golden(t, name, b.String())
	}
}

func TestHealthWatchLeavesASilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := roundTrip(func(r *http.Request) (*http.Response, error) {
			if r.URL.Host == "s2" {
				return &http.Response{StatusCode: http.StatusUnauthorized, Body: http.NoBody, Request: r}, nil
			}
			body, _ := io.Pipe()
			context.AfterFunc(r.Context(), func() { body.Close() })
			return &http.Response{StatusCode: http.StatusOK, Body: body}, nil
		})
		w := &healthWatch{options: &healthOptions{output: &output.Flag{}}, out: io.Discard, errOut: io.Discard}
		var err error
		w.client, err = client.New(&rest.Config{Host: "https://s1", Transport: silent}, "", "", "https://s2")
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*client.SilenceTimeout)
		defer cancel()
		if err := w.run(ctx, reportOf()); !client.HasCode(err, http.StatusUnauthorized) {
			t.Errorf("the watch has not reached the second server: %v", err)
		}
	})
}

func TestStatusSaysEachProblemOnce(t *testing.T) {
	input := busyFacts(testNow)
	input.cluster.Status.Head = commit2
	input.revisions = append(input.revisions, rejected(testNow))
	notApplied := advisory(checkOf("Revision", commit2[:12], health.Degraded, "commit 2222222 was rejected"))
	lost := checkOf("PersistentVolumeClaim", "data", health.Down, "claim default/data has lost its data")
	lost.Reason = "VolumeMissing"
	notReady := checkOf("Node", "n2", health.Down, "node n2 is NotReady: the agent has not been heard of for 40s")
	notReady.Reason = "NodeNotReady"
	for name, checks := range map[string][]health.Check{
		"status-health": {
			checkOf("Deployment", "web", health.Down, "Pod web-abc-3 keeps crashing"),
			notReady,
			checkOf("Pod", "alone", health.Progressing, "Pod alone is starting"),
			advisory(checkOf("Server", "s3", health.Down, "server s3 is unreachable")),
			lost,
			notApplied,
		},
		"status-health-rejected": {notApplied},
	} {
		s := input.status(testNow)
		s.Health = new(reportOf(checks...))
		s.Servers = []quorum.Member{{Name: "s1", Leader: true, Reachable: true}, {Name: "s2", Reachable: true}}
		s.Servers = append(s.Servers, quorum.Member{Name: "s3", Address: "10.0.0.3:7443"})
		s.Volumes = &VolumeSummary{Bound: 1, Missing: []health.MissingVolume{{Claim: "default/data", Node: "n1"}}}
		s.NotReady[0].LogTail = []string{"KeyError: 'DATABASE'"}
		var b strings.Builder
		if err := printStatus(&b, s, testNow); err != nil {
			t.Fatal(err)
		}
		golden(t, name, b.String())
	}
}
