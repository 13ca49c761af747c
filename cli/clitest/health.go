package clitest

import (
	"fmt"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/health/quorum"
)

// Now is the time of the tests that choose their own.
var Now = time.Date(2026, 11, 21, 12, 0, 0, 0, time.UTC)

// CheckOf returns a check with one step.
func CheckOf(kind, name string, state health.State, text string, dependsOn ...health.Ref) health.Check {
	subject := health.Ref{Kind: kind, Namespace: "default", Name: name}
	if kind == "Node" || kind == "Server" || kind == "Revision" {
		subject.Namespace = ""
	}
	command := "mainstay describe " + strings.ToLower(kind) + " " + name
	return health.Check{
		Subject:   subject,
		State:     state,
		Since:     Now.Add(-5 * time.Minute),
		Steps:     []health.Step{{Ref: subject, Text: text, Command: command}},
		DependsOn: dependsOn,
	}
}

// Advisory returns the check as a warning.
func Advisory(check health.Check) health.Check {
	check.Advisory = true
	return check
}

// ReportOf returns the report for a user who may read everything.
func ReportOf(checks ...health.Check) health.Report {
	return health.NewChecks("demo", Now.Add(-3*time.Hour), checks...).Report(nil)
}

// Outage returns the checks of a database that is down and takes other things with it, and of some lesser problems.
func Outage() []health.Check {
	drained := CheckOf("Node", "old1", health.Suspended, "node old1 is drained")
	db := CheckOf("StatefulSet", "db", health.Down, "Pod db-0 is Pending", drained.Subject)
	return []health.Check{
		drained,
		db,
		CheckOf("Deployment", "web", health.Down, "Deployment default/web has 0 of 2 Pods ready", db.Subject),
		CheckOf("Service", "db", health.Down, "Service default/db has no ready Pod", db.Subject),
		CheckOf("CronJob", "backup", health.Degraded, "its last 3 runs\nfailed\x1b[2J"),
		CheckOf("Deployment", "api", health.Progressing, "Deployment default/api has 1 of 3 Pods updated"),
		CheckOf("Deployment", "old", health.Suspended, "Deployment default/old is scaled to zero"),
	}
}

// ServersReached returns one server per argument; the argument says whether it responds. The first server is the leader
// if it responds.
func ServersReached(reached ...bool) []quorum.Member {
	list := []quorum.Member{}
	for i, r := range reached {
		list = append(list, quorum.Member{
			Name:      fmt.Sprint("s", i+1),
			Address:   fmt.Sprintf("10.0.0.%d:7443", i+1),
			Role:      "Voter",
			Reachable: r,
			Leader:    r && i == 0,
			Version:   "v1",
		})
	}
	return list
}
