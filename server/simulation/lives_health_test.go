package simulation

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/server"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// recordHealth writes every report of a server to the cluster's output, and every outage to its outages.
func (c *lifeCluster) recordHealth(ctx context.Context, s *server.InProcess) error {
	for {
		checks := s.Health.Current()
		report := checks.Report(nil)
		if err := json.NewEncoder(&c.output).Encode(report); err != nil {
			return err
		}
		for _, cause := range outagesIn(report) {
			c.outages.Write([]byte(time.Now().Format(time.TimeOnly) + " " + cause + "\n"))
		}
		select {
		case <-s.Health.Changed(checks):
		case <-ctx.Done():
		}
		// Let the controllers finish. What happens within one instant depends on the order of goroutines.
		if !backoff.Sleep(ctx, 1013*time.Microsecond) {
			return context.Cause(ctx)
		}
	}
}

// receiverCalling returns the dialer for a receiver that passes on the body of each request.
func receiverCalling(receive func([]byte)) func(context.Context, string, string) (net.Conn, error) {
	return func(context.Context, string, string) (net.Conn, error) {
		client, receiver := net.Pipe()
		go func() {
			defer receiver.Close()
			if request, err := http.ReadRequest(bufio.NewReader(receiver)); err == nil {
				body, _ := io.ReadAll(request.Body) // a server may stop meanwhile
				receive(body)
				io.WriteString(receiver, "HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
			}
		}()
		return client, nil
	}
}

// outagesIn returns the causes of a report's failures and of its overdue work. It omits the CronJob, whose next run may
// be minutes away.
func outagesIn(report health.Report) (causes []string) {
	for _, f := range report.Findings {
		isOutage := f.State.IsFailing() && !f.Advisory && f.Root.Kind != "CronJob"
		if isOutage || f.Reason == "Overdue" {
			causes = append(causes, f.Cause)
		}
	}
	return causes
}

// checkHealth checks that nothing is green while it lacks Pods (P15), and that nothing is red while all is well.
func (l *life) checkHealth() {
	s := l.cluster.server.Load()
	checks := s.Health.Current()
	for pod := range state.List[*corev1.Pod](l.view(), "") {
		_, workload := tables.Owners(l.view(), pod)
		if workload == nil || object.IsJobPod(pod) || podstatus.PodReady(pod) {
			continue
		}
		if pod.DeletionTimestamp != nil || podstatus.PodFinished(pod) {
			continue
		}
		if subject := health.RefOf(workload); checks.StateOf(subject) == health.Healthy && l.isBuilt() {
			l.t.Errorf("%s is healthy, although Pod %s is not Ready", subject, pod.Name)
		}
	}
	for check := range health.NewMonitor(s.Store).Current().All() {
		if followed := checks.StateOf(check.Subject); followed.Compare(check.State) < 0 {
			l.t.Errorf("%s is %s, but a new Monitor finds %+v", check.Subject, followed, check)
		}
	}
	if outages := outagesIn(checks.Report(nil)); l.healthy && len(outages) > 0 {
		l.t.Errorf("everything runs, but health reports: %s", strings.Join(outages, "; "))
	}
}

// expectNoOutage returns a function that fails the test if health has reported an outage since the call.
func (l *life) expectNoOutage() (verify func()) {
	l.cluster.outages.Drain()
	mayBeFlapping := l.cluster.server.Load().Health.Current().Report(nil).State.IsFailing()
	return func() {
		if outages := l.cluster.outages.Drain(); outages != "" && !mayBeFlapping {
			l.t.Errorf("a harmless commit counts as an outage:\n%s", outages)
		}
	}
}

// The race detector makes each commit slow, so `make test-all` sets this flag in a run without it.
var quickCommits = flag.Int("quick-commits", 5, "how many commits a healthy cluster gets in quick succession")

func TestHealthyClusterRollsCommitsWithoutAnAlert(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		l := newLife(t, 1)
		verify := l.expectNoOutage()
		for i := range *quickCommits {
			next := l.edited(2).with("web.image", strconv.Itoa(1+i%3))
			l.commitQuickly(next)
		}
		l.settle()
		verify()
		if alerts := l.cluster.alerts.Drain(); alerts != "" {
			t.Fatalf("alerts were sent:\n%s", alerts)
		}

		l.commit(l.current.with("api.image", tagCrash).with("rollback", "false"), "break")
		time.Sleep(5 * time.Minute)
		if alerts := l.cluster.alerts.Drain(); !strings.Contains(alerts, "keeps crashing") {
			t.Errorf("a real failure sends no alert either: %q", alerts)
		}
	})
}

var goodCommits = flag.Int("good-commits", 4, "how many good commits a cluster gets between failures of its nodes")

func TestGoodCommitsNeverFailBetweenNodeFailures(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		l := newLife(t, *firstLife)
		l.commit(l.current.with("rollback", "true"), "roll back failures") // so that a failure stays on record
		l.settle()
		for range *goodCommits {
			pick(l, l.reboot, l.reboot, l.restartAgent, l.killContainer)()
			l.healthy = false
			pick(l, l.edit, l.edit, l.editChart, l.editProject)()
			l.settle()
			if rev := l.headIn(l.view()); rev.Status.Phase != object.RevisionConverged {
				t.Errorf("a good commit is %s: %s", rev.Status.Phase, rev.Status.Message)
			}
			l.check()
		}
	})
}

func TestP18CommitWithoutChangesIsNotBlamedForARebootDuringTheObservation(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		l := newLife(t, 0)
		l.commit(l.current.with("rollback", "true").with("web.replicas", "1"), "roll back failures")
		l.settle()
		l.commit(l.current.with("web.minReady", "40"), "release")
		l.settle()
		l.observer.disturb()
		for _, name := range lifeNodes {
			n := l.cluster.nodes[name]
			l.observer.setShuttingDown(name)
			n.shutdown.StopPods(t.Context())
			n.stop()
			l.observer.setShuttingDown("")
			n.engine.Reboot()
		}
		time.Sleep(time.Second)
		for _, name := range lifeNodes {
			l.cluster.startAgent(name)
		}
		l.healthy = false
		l.commit(l.current, "no change")
		l.settle()
		if rev := l.headIn(l.view()); rev.Status.Phase != object.RevisionConverged {
			t.Errorf("the commit is %s: %s", rev.Status.Phase, rev.Status.Message)
		}
	})
}

// commitQuickly commits, and waits a random time. So some rollouts finish, and others overlap with the next.
func (l *life) commitQuickly(next variables) {
	l.observer.expect(l.current, next)
	l.current = next
	l.repo.commit(l.files(next), "edit")
	l.cluster.server.Load().PollNow(l.t.Context())
	time.Sleep(time.Duration(1+l.random.IntN(30)) * time.Second)
}
