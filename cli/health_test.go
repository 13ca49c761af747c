package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/client-go/rest"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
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

// startWithChecks starts a converged cluster whose health has some checks.
func startWithChecks(t *testing.T, checks ...health.Check) *testCluster {
	t.Helper()
	return startWith(t, func(cfg *apiserver.Config) {
		cfg.Health = health.NewMonitor(cfg.Store)
		cfg.Health.Observe("test", checks)
	}, clusterAt(commit1, commit1[:12]), revision(commit1, 1, object.RevisionConverged))
}

func TestP15HealthAndStatusExitCodes(t *testing.T) {
	backup := func(state health.State) health.Check { return checkOf("CronJob", "backup", state, "the cause") }
	for name, tc := range map[string]struct {
		check                  health.Check
		firstLine              string
		healthCode, statusCode int
	}{
		"suspended":   {backup(health.Suspended), "✓ Healthy", exitOK, exitOK},
		"progressing": {backup(health.Progressing), "● Progressing", exitOK, exitOK},
		"advisory":    {advisory(backup(health.Degraded)), "✗ Degraded", exitNegative, exitOK},
		"degraded":    {backup(health.Degraded), "✗ Degraded", exitNegative, exitNegative},
		"flapping":    {advisory(backup(health.Down)), "✗ Down", exitNegative, exitOK},
		"down":        {backup(health.Down), "✗ Down", exitNegative, exitNegative},
	} {
		t.Run(name, func(t *testing.T) {
			c := startWithChecks(t, tc.check)
			for command, code := range map[string]int{"health": tc.healthCode, "status": tc.statusCode} {
				got := c.run(t, command)
				isBroken := code != exitOK || tc.check.State == health.Down
				if got.code != code || !strings.HasPrefix(got.out, tc.firstLine) ||
					isBroken && strings.Contains(got.out, "✓") {
					t.Errorf("%s: %+v, want code %d", command, got, code)
				}
			}
			c.says(t, "health -o yaml", tc.healthCode, "cluster: demo", "state: "+string(tc.check.State))
			c.says(t, "status -o json", tc.statusCode, `"converged": true`, `"health": {`, `"cause": "the cause"`)
		})
	}
}

func TestHealthOfOneNamespace(t *testing.T) {
	c := startAsGrace(t, graceIn("shop", "view"), crashing("alone"))
	c.says(t, "health", exitOK, " in namespace shop\n", "lack permission to list them: clusters, nodepools, nodes")
	c.says(t, "health -n default", exitError, "cannot see the health of namespace default", "with -n")
	c.editKubeconfig(t, "grace-token", testToken)
	c.says(t, "health", exitNegative, "Pod alone keeps crashing")
	c.says(t, "health -n shop", exitOK, "✓ Healthy")
	c.says(t, "health -n sohp", exitNegative, `namespace "sohp" not found`)
}

func TestStatusHealthCoversOnlyItsNamespace(t *testing.T) {
	c := startAsGrace(t, graceIn("shop", "view"), graceIn("default", "view"), crashing("alone"))
	c.says(t, "status -n shop", exitOK, "✓ Healthy")
	c.says(t, "status -n default", exitNegative, "Pod alone keeps crashing")
}

func TestP15UserWhoCannotSeeServersLearnsOfLostQuorum(t *testing.T) {
	var lost atomic.Bool
	cluster := clusterAt(commit1, commit1[:12])
	cluster.Status.Level = object.Level
	c := startWith(t, func(cfg *apiserver.Config) {
		cfg.Tokens = []auth.TokenAuthenticator{func(context.Context, string) (auth.Identity, bool, error) {
			return auth.Identity{Name: "grace"}, true, nil
		}}
		cfg.ReadIndex = func(context.Context) error {
			if lost.Load() {
				return errors.New("no quorum")
			}
			return nil
		}
	}, cluster, graceIn("default", "view"))
	c.editKubeconfig(t, testToken, "grace-token")
	c.says(t, "health", exitOK, "✓ Healthy")
	lost.Store(true)
	c.says(t, "health", exitNegative, "✗ Degraded", "may be stale")
	c.says(t, "status", exitNegative, "✗ Degraded", "cannot confirm its state")
}

// startOlderServer starts a server that responds to requests for health with code, and is otherwise converged.
func startOlderServer(t *testing.T, code int) *testCluster {
	lists := map[string]object.Object{
		"clusters":  clusterAt(commit1, commit1[:12]),
		"revisions": revision(commit1, 1, object.RevisionConverged),
	}
	return &testCluster{kubeconfig: startForeignServer(t, func(w http.ResponseWriter, r *http.Request) {
		switch item := lists[path.Base(r.URL.Path)]; {
		case r.URL.Path == healthPath:
			http.Error(w, `{"message": "User \"ada\" cannot get path \"/mainstay/v1/health\""}`, code)
		case item != nil:
			_ = json.NewEncoder(w).Encode(map[string]any{"items": []any{item}})
		default:
			http.NotFound(w, r)
		}
	})}
}

func TestHealthAndStatusOfAnOlderServer(t *testing.T) {
	for _, code := range []int{http.StatusNotFound, http.StatusForbidden} {
		c := startOlderServer(t, code)
		c.says(t, "health", exitError, "too old to report health")
		if got := c.run(t, "status"); got.code != exitOK || !strings.HasPrefix(got.out, "✓ Converged") {
			t.Errorf("status: %+v", got)
		}
	}
}

func TestP15UnknownHealthIsAnError(t *testing.T) {
	for code, want := range map[int]string{http.StatusOK: "unknown state", http.StatusServiceUnavailable: "{}"} {
		c := &testCluster{kubeconfig: startForeignServer(t, func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "{}", code)
		})}
		c.says(t, "health", exitError, want)
	}
}

// The server ends the first watch, is unavailable for the second, repeats its report, and then denies access.
func TestHealthWatchReconnects(t *testing.T) {
	restarted := reportOf()
	restarted.Since = testNow
	down := reportOf(outage()...)
	responses := [][]health.Report{{reportOf()}, {restarted, down, down}, nil, {down, reportOf()}}
	var requests atomic.Int32
	c := &testCluster{kubeconfig: startForeignServer(t, func(w http.ResponseWriter, _ *http.Request) {
		switch i := int(requests.Add(1)) - 1; {
		case i == len(responses):
			http.Error(w, "revoked", http.StatusUnauthorized)
		case responses[i] == nil:
			http.Error(w, "restarting", http.StatusServiceUnavailable)
		default:
			for _, report := range responses[i] {
				_ = json.NewEncoder(w).Encode(report)
				fmt.Fprintln(w)
			}
		}
	})}
	got := c.run(t, "health", "-w", "-o", "json")
	var states []health.State
	for line := range strings.Lines(got.out) {
		var report health.Report
		if err := json.Unmarshal([]byte(line), &report); err != nil {
			t.Fatal(err)
		}
		states = append(states, report.State)
	}
	if diff := cmp.Diff([]health.State{health.Healthy, health.Down, health.Down, health.Healthy}, states); diff != "" {
		t.Errorf("states (-want +got):\n%s", diff)
	}
	if got.code != exitError || !strings.HasPrefix(got.err, "The health is unknown; retrying: restarting\nerror: ") {
		t.Errorf("code %d, stderr: %s", got.code, got.err)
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
		w := &healthWatch{options: &healthOptions{output: &Output{}}, out: io.Discard, errOut: io.Discard}
		var err error
		w.client, err = newClient(&rest.Config{Host: "https://s1", Transport: silent}, "", "", "https://s2")
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*silenceTimeout)
		defer cancel()
		if err := w.run(ctx, reportOf()); !hasCode(err, http.StatusUnauthorized) {
			t.Errorf("the watch has not reached the second server: %v", err)
		}
	})
}

func TestHealthWatchFollowsTheCluster(t *testing.T) {
	c := startWithChecks(t)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	out, in := io.Pipe()
	code := make(chan int)
	go func() {
		result := Execute(ctx, testRoot(in, in), []string{"health", "-w", "--kubeconfig", c.kubeconfig})
		in.Close()
		code <- result
	}()
	var text string
	for lines := bufio.NewScanner(out); lines.Scan(); {
		switch text += lines.Text() + "\n"; {
		case strings.HasPrefix(lines.Text(), "✓ Healthy"):
			statetest.Put(t, c.store, crashing("alone"))
		case strings.HasPrefix(lines.Text(), "✗ Down"):
			interrupt()
		}
	}
	if got := <-code; got != exitInterrupt || !strings.Contains(text, "Pod alone keeps crashing") {
		t.Errorf("code %d:\n%s", got, text)
	}
}

func TestStatusSaysEachProblemOnce(t *testing.T) {
	input := busyFacts(testNow)
	input.cluster.Status.Head = commit2
	input.revisions = append(input.revisions, rejected(testNow))
	notApplied := advisory(checkOf("Revision", commit2[:12], health.Degraded, "commit 2222222 was rejected"))
	lost := checkOf("PersistentVolumeClaim", "data", health.Down, "claim default/data has lost its data")
	lost.Reason = "VolumeMissing"
	for name, checks := range map[string][]health.Check{
		"status-health": {
			checkOf("Deployment", "web", health.Down, "Pod web-abc-3 keeps crashing"),
			checkOf("Node", "n2", health.Down, "node n2 is NotReady: the agent has not been heard of for 40s"),
			checkOf("Pod", "alone", health.Progressing, "Pod alone is starting"),
			advisory(checkOf("Server", "s3", health.Down, "server s3 is unreachable")),
			lost,
			notApplied,
		},
		"status-health-rejected": {notApplied},
	} {
		s := input.status(testNow)
		s.Health = new(reportOf(checks...))
		s.Servers = []Server{{Name: "s1", Leader: true, Reachable: true}, {Name: "s2", Reachable: true}}
		s.Servers = append(s.Servers, Server{Name: "s3", Address: "10.0.0.3:7443"})
		s.Volumes = &VolumeSummary{Bound: 1, Missing: []MissingVolume{{Claim: "default/data", Node: "n1"}}}
		s.NotReady[0].LogTail = []string{"KeyError: 'DATABASE'"}
		var b strings.Builder
		if err := printStatus(&b, s, testNow); err != nil {
			t.Fatal(err)
		}
		golden(t, name, b.String())
	}
}

func TestDescribeClusterShowsHealthyCondition(t *testing.T) {
	cluster := clusterAt(commit1, commit1[:12])
	cluster.Status.Conditions = append(cluster.Status.Conditions, reportOf(outage()...).Condition())
	const want = "Healthy:           False\nFindings:          1 Down, 1 Degraded: see `mainstay health`\n"
	if got := describeCluster(cluster, testNow); !strings.HasSuffix(got, want) {
		t.Errorf("got:\n%s", got)
	}
}
