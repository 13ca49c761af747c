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

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// startWithChecks starts a converged cluster whose health has some checks.
func startWithChecks(t *testing.T, checks ...health.Check) *testCluster {
	t.Helper()
	return startWith(t, func(cfg *apiserver.Config) {
		cfg.Health = health.NewMonitor(cfg.Store)
		cfg.Health.Observe("test", checks)
	}, clitest.ClusterAt(commit1, commit1[:12]), clitest.Revision(commit1, 1, object.RevisionConverged))
}

func TestP15HealthAndStatusExitCodes(t *testing.T) {
	backup := func(state health.State) health.Check { return clitest.CheckOf("CronJob", "backup", state, "the cause") }
	for name, tc := range map[string]struct {
		check                  health.Check
		firstLine              string
		healthCode, statusCode int
	}{
		"suspended":   {backup(health.Suspended), "✓ Healthy", command.ExitOK, command.ExitOK},
		"progressing": {backup(health.Progressing), "● Progressing", command.ExitOK, command.ExitOK},
		"advisory":    {clitest.Advisory(backup(health.Degraded)), "✗ Degraded", command.ExitNegative, command.ExitOK},
		"degraded":    {backup(health.Degraded), "✗ Degraded", command.ExitNegative, command.ExitNegative},
		"flapping":    {clitest.Advisory(backup(health.Down)), "✗ Down", command.ExitNegative, command.ExitOK},
		"down":        {backup(health.Down), "✗ Down", command.ExitNegative, command.ExitNegative},
	} {
		t.Run(name, func(t *testing.T) {
			c := startWithChecks(t, tc.check)
			for cmdline, code := range map[string]int{"health": tc.healthCode, "status": tc.statusCode} {
				got := c.run(t, cmdline)
				isBroken := code != command.ExitOK || tc.check.State == health.Down
				if got.code != code || !strings.HasPrefix(got.out, tc.firstLine) ||
					isBroken && strings.Contains(got.out, "✓") {
					t.Errorf("%s: %+v, want code %d", cmdline, got, code)
				}
			}
			c.says(t, "health -o yaml", tc.healthCode, "cluster: demo", "state: "+string(tc.check.State))
			c.says(t, "status -o json", tc.statusCode, `"converged": true`, `"health": {`, `"cause": "the cause"`)
		})
	}
}

func TestHealthOfOneNamespace(t *testing.T) {
	c := startAsGrace(t, graceIn("shop", "view"), clitest.Crashing("alone"))
	c.says(t, "health", command.ExitOK, " in namespace shop\n",
		"lack permission to list them: clusters, nodepools, nodes")
	c.says(t, "health -n default", command.ExitError, "cannot see the health of namespace default", "with -n")
	c.editKubeconfig(t, "grace-token", testToken)
	c.says(t, "health", command.ExitNegative, "Pod alone keeps crashing")
	c.says(t, "health -n shop", command.ExitOK, "✓ Healthy")
	c.says(t, "health -n sohp", command.ExitNegative, `namespace "sohp" not found`)
}

func TestStatusHealthCoversOnlyItsNamespace(t *testing.T) {
	c := startAsGrace(t, graceIn("shop", "view"), graceIn("default", "view"), clitest.Crashing("alone"))
	c.says(t, "status -n shop", command.ExitOK, "✓ Healthy")
	c.says(t, "status -n default", command.ExitNegative, "Pod alone keeps crashing")
}

func TestP15UserWhoCannotSeeServersLearnsOfLostQuorum(t *testing.T) {
	var lost atomic.Bool
	cluster := clitest.ClusterAt(commit1, commit1[:12])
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
	c.says(t, "health", command.ExitOK, "✓ Healthy")
	lost.Store(true)
	c.says(t, "health", command.ExitNegative, "✗ Degraded", "may be stale")
	c.says(t, "status", command.ExitNegative, "✗ Degraded", "cannot confirm its state")
}

// startOlderServer starts a server that responds to requests for health with code, and is otherwise converged.
func startOlderServer(t *testing.T, code int) *testCluster {
	lists := map[string]object.Object{
		"clusters":  clitest.ClusterAt(commit1, commit1[:12]),
		"revisions": clitest.Revision(commit1, 1, object.RevisionConverged),
	}
	return &testCluster{kubeconfig: startForeignServer(t, func(w http.ResponseWriter, r *http.Request) {
		switch item := lists[path.Base(r.URL.Path)]; {
		case r.URL.Path == client.HealthPath:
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
		c.says(t, "health", command.ExitError, "too old to report health")
		if got := c.run(t, "status"); got.code != command.ExitOK || !strings.HasPrefix(got.out, "✓ Converged") {
			t.Errorf("status: %+v", got)
		}
	}
}

func TestP15UnknownHealthIsAnError(t *testing.T) {
	for code, want := range map[int]string{http.StatusOK: "unknown state", http.StatusServiceUnavailable: "{}"} {
		c := &testCluster{kubeconfig: startForeignServer(t, func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "{}", code)
		})}
		c.says(t, "health", command.ExitError, want)
	}
}

// The server ends the first watch, is unavailable for the second, repeats its report, and then denies access.
func TestHealthWatchReconnects(t *testing.T) {
	restarted := clitest.ReportOf()
	restarted.Since = testNow
	down := clitest.ReportOf(clitest.Outage()...)
	responses := [][]health.Report{{clitest.ReportOf()}, {restarted, down, down}, nil, {down, clitest.ReportOf()}}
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
	if got.code != command.ExitError || !strings.HasPrefix(got.err,
		"The health is unknown; retrying: restarting\nerror: ") {
		t.Errorf("code %d, stderr: %s", got.code, got.err)
	}
}

func TestHealthWatchFollowsTheCluster(t *testing.T) {
	c := startWithChecks(t)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	out, in := io.Pipe()
	code := make(chan int)
	go func() {
		result := command.Execute(ctx, testRoot(in, in), []string{"health", "-w", "--kubeconfig", c.kubeconfig})
		in.Close()
		code <- result
	}()
	var text string
	for lines := bufio.NewScanner(out); lines.Scan(); {
		switch text += lines.Text() + "\n"; {
		case strings.HasPrefix(lines.Text(), "✓ Healthy"):
			statetest.Put(t, c.store, clitest.Crashing("alone"))
		case strings.HasPrefix(lines.Text(), "✗ Down"):
			interrupt()
		}
	}
	if got := <-code; got != command.ExitInterrupt || !strings.Contains(text, "Pod alone keeps crashing") {
		t.Errorf("code %d:\n%s", got, text)
	}
}
