//go:build integration

package e2e

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

var (
	abandonAdvice = regexp.MustCompile("`mainstay (node abandon \\w+)`")
	lostAfter     = regexp.MustCompile(`lost the transactions after (\S+Z)`)
)

// P13: one alert leads to a recovery, and health says truly which orders are gone.
func TestAppsDjangoLosesItsNode(t *testing.T) {
	f := prepareServer(t, defaultSettings())
	check(t, os.Remove(filepath.Join(f.repo, "mainstay.yaml"))) // init writes it
	m := newTeamOn(t, f.cluster, "django")
	alerts := newAlertReceiver(t, f.network.Gateway())
	m.edit(t, "mainstay.yaml", "\n  backups:", "\n  alerts: {receivers: [{type: json, secretRef: {name: alerts}}]}"+
		"\n  backups:")
	m.shell(t, "mainstay secret create alerts --from-literal url="+alerts.url)
	m.edit(t, djangoCompose, `ports: ["80:80"]`, "x-mainstay: {host: blog.test, port: 80}")
	f.env, f.args = []string{"MAINSTAY_KEY_FILE=" + m.key}, nil
	f.startServer(t)
	for range 3 {
		f.addNode(t).loadFrameworks(t)
	}
	f.deploy(t, nil)
	row := strings.Fields(m.mainstay(t, "get", "pods", "-A", "-l", "compose.mainstay.dev/service=db", "-o", "wide"))
	home := slices.IndexFunc(f.nodes, func(n *fleetNode) bool { return slices.Contains(row, n.name) })
	m.visitors = &visitors{client: clientOf(f.nodes[(home+1)%3].host.IP.String()+":80", false)}
	m.awaitText(t, "notes/", "v1")

	acked := m.orderUntilCopied(t)
	alerts.reset()
	f.nodes[home].powerOff(t)
	eventually(t, "an alert fires", func() error { return alerts.firing("Down") })
	fired, text := alerts.history()
	advice := abandonAdvice.FindStringSubmatch(text)
	if fired != 1 || advice == nil {
		t.Fatalf("want one alert with advice, got:\n%s", text)
	}
	t.Log(m.shell(t, "mainstay "+advice[1]+" 2>&1"))
	m.converge(t, m.commit(t, advice[1], nil))
	m.awaitText(t, "notes/", "v1")
	m.checkLostOrders(t, acked)
	_, text = alerts.history()
	t.Log(text)
}

// orderUntilCopied returns when each order was acknowledged. The last ones are later than the last copy.
func (m *team) orderUntilCopied(t *testing.T) (acked []time.Time) {
	order := func() {
		_, err := m.visitors.send(http.MethodPost, blogURL+"notes/", "text=order")
		check(t, err)
		acked = append(acked, time.Now())
	}
	m.backUp(t, "repo/pgdata")
	eventually(t, "orders after the backup are copied", func() error {
		order()
		if point := m.recoveryPoint(t, "repo", "pgdata"); point.Before(acked[0].Add(10 * time.Second)) {
			return fmt.Errorf("the recovery point is %s", point)
		}
		return nil
	})
	order()
	return acked
}

func (c *cluster) recoveryPoint(t testing.TB, namespace, claim string) time.Time {
	var b object.Backup
	check(t, json.Unmarshal([]byte(c.mainstay(t, "get", "backup", claim, "-n", namespace, "-o", "json")), &b))
	return cmp.Or(b.LastGood(), &object.BackupSnapshot{}).DataTime().Time
}

// lossBegins returns the time after which health says that transactions are lost.
func (c *cluster) lossBegins(t testing.TB) (begins time.Time) {
	eventually(t, "health reports the loss", func() (err error) {
		out, _ := c.try("health")
		match := lostAfter.FindStringSubmatch(strings.Join(strings.Fields(out), " "))
		if match == nil {
			return errors.New(out)
		}
		t.Log(out)
		begins, err = time.Parse(time.RFC3339, match[1])
		return err
	})
	return begins
}

func (m *team) checkLostOrders(t *testing.T, acked []time.Time) {
	begins := m.lossBegins(t)
	if !begins.After(acked[0]) {
		t.Errorf("the loss begins at %s, before the first order", begins)
	}
	for i, at := range acked {
		page, err := m.visitors.send(http.MethodGet, fmt.Sprint(blogURL, "notes/", i+1, "/"), "")
		check(t, err)
		if page != "v1 1" && at.Before(begins) {
			t.Errorf("the order of %s is gone, although the loss is said to begin at %s", at, begins)
		}
	}
}
