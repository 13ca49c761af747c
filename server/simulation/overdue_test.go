package simulation

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/sched/nodepool/provider"
	"github.com/mainstay-cluster/mainstay/server"
)

const alertSecret = `apiVersion: v1
kind: Secret
metadata: {name: alerts}
stringData: {url: http://alerts.example.com/}
`

// withAlerts runs a test on a cluster that has a receiver.
func withAlerts(t *testing.T, test func(*testing.T, *teamCluster)) {
	withPreviews(t, func(t *testing.T, c *teamCluster) {
		const receivers = "alerts: {receivers: [{name: team, type: json, secretRef: {name: alerts}}]}, "
		c.files["alerts.yaml"] = []byte(alertSecret)
		c.edit("mainstay.yaml", "rollbackOnFailure", receivers+"rollbackOnFailure")
		c.commit("alerts")
		c.awaitPhase(object.RevisionConverged)
		test(t, c)
	})
}

// restartWith restarts the server. adjust may be nil.
func (c *lifeCluster) restartWith(adjust func(*server.InProcess)) {
	c.stop()
	c.adjust = adjust
	c.startServer()
}

// expectOverdue waits, and then expects one finding about overdue work for each text.
func (c *lifeCluster) expectOverdue(after time.Duration, texts ...string) {
	c.t.Helper()
	time.Sleep(after)
	var causes []string
	report := c.server.Load().Health.Current().Report(nil)
	for _, f := range report.Findings {
		if f.Reason == "Overdue" && f.State == health.Degraded {
			causes = append(causes, f.Cause)
		}
	}
	all := strings.Join(causes, "\n")
	isExpected := len(causes) == len(texts)
	for _, text := range texts {
		isExpected = isExpected && strings.Contains(all, text)
	}
	if !isExpected {
		c.t.Fatalf("the cluster is %s, and this is overdue:\n%s\nwant %q", report.State, all, texts)
	}
}

// dialSilent connects to a peer that reads everything, and never responds.
func dialSilent(context.Context, string, string) (net.Conn, error) {
	client, peer := net.Pipe()
	go io.Copy(io.Discard, peer)
	return client, nil
}

func TestP15LeaderWhoseWorkNeverStartsIsReported(t *testing.T) {
	withAlerts(t, func(t *testing.T, c *teamCluster) {
		c.restartWith(func(s *server.InProcess) { s.Leader.Git.Repo = "" }) // each term fails as it begins
		c.expectOverdue(4 * time.Minute)
		time.Sleep(3 * time.Minute)
		c.expectOutput("health", "polling the repository has not succeeded since", "it hangs, or does not run")
		c.restartWith(nil)
		c.expectOverdue(7 * time.Minute)
	})
}

func TestP15WebhookThatHangsFiresAnAlert(t *testing.T) {
	withAlerts(t, func(t *testing.T, c *teamCluster) {
		c.restartWith(func(s *server.InProcess) { s.Leader.Webhooks[0].Dial = dialSilent })
		c.expectOverdue(7 * time.Minute) // there is nothing to send
		c.release(noFault)
		c.expectOverdue(9*time.Minute, "did not respond within 30s")
		if alerts := c.alerts.Drain(); !strings.Contains(alerts, "sending commits to webhook-") {
			t.Errorf("the alerts are %s", alerts)
		}
	})
}

func TestP15AlertsThatHangAreReported(t *testing.T) {
	withAlerts(t, func(t *testing.T, c *teamCluster) {
		hang := make(chan struct{})
		defer close(hang)
		c.restartWith(func(s *server.InProcess) {
			s.Alerts.Checks = func() *health.Checks {
				<-hang
				return s.Health.Current()
			}
		})
		c.expectOverdue(6*time.Minute, "delivery to the receiver team")
	})
}

func TestP15PreviewsThatStopAreReportedUntilTheyAreTurnedOff(t *testing.T) {
	withAlerts(t, func(t *testing.T, c *teamCluster) {
		c.forge.FailPulls(errors.New("rate limited"))
		c.expectOverdue(4 * time.Minute)
		c.expectOverdue(2*time.Minute, "rate limited")
		c.edit("mainstay.yaml", previewSettings, "")
		c.commit("no previews")
		c.expectOverdue(time.Minute)
	})
}

func TestP15VolumeThatIsNoLongerMeasuredIsReportedWhileItIsUsed(t *testing.T) {
	withAlerts(t, func(t *testing.T, c *teamCluster) {
		measure := func() {
			volumes := []usage.Volume{{Name: c.database()}}
			c.server.Load().Leader.Usage.Put(&usage.Report{Node: "n2", At: time.Now(), Volumes: volumes})
		}
		measure() // the fake engine measures no volumes
		c.expectOverdue(4 * time.Minute)
		c.expectOverdue(2*time.Minute, "measuring the free space of volume shop/data")
		measure()
		c.expectOverdue(time.Minute)
		c.nodes["n1"].stop()
		c.expectOverdue(6 * time.Minute)
	})
}

// stuckProvider is a program that cannot be killed, as on a disk that hangs.
type stuckProvider struct {
	provider.Provider
	released <-chan struct{}
}

func (p stuckProvider) List(ctx context.Context, req provider.ListRequest) ([]provider.Machine, error) {
	<-p.released
	return p.Provider.List(ctx, req)
}

func TestP15NodeProviderThatNeverReturnsIsReported(t *testing.T) {
	withPools(t, func(t *testing.T, p *poolCluster) {
		released, release := context.WithCancel(t.Context())
		stuck := stuckProvider{p.cloud, released.Done()}
		p.restartWith(func(s *server.InProcess) { s.Leader.NodePools.Provider = stuck })
		p.expectOverdue(7*time.Minute, "listing the machines of node pool workers")
		release()
		p.expectOverdue(time.Minute)
	})
}

func TestRestartAndRebuildMakeNothingOverdue(t *testing.T) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, _, _ *followedApp) {
		c.stop()
		time.Sleep(time.Hour)
		c.startServer()
		time.Sleep(7 * time.Minute)
		c.nodes["n1"].stop()
		c.rebuild()
		time.Sleep(7 * time.Minute) // it waits for its first node
		c.startAgent("n1")
		time.Sleep(7 * time.Minute)
		for line := range strings.Lines(c.output.Drain()) {
			if strings.Contains(line, `"reason":"Overdue"`) {
				t.Fatalf("health has reported %s", line)
			}
		}
	})
}
