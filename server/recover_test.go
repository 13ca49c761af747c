package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/recovery"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestOneServerIsRecoveredFromALostMajority(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	for i := range c.servers {
		until(t, c.servers[i], "three have a vote", voters("s1", "s2", "s3"))
	}
	for i := range c.servers {
		c.stop(t, i)
	}
	left := c.sites[1]
	survey, err := recovery.TakeSurvey(t.Context(), left.data)
	if err != nil || survey.Server != "s2" || len(survey.Members) != 3 || survey.Index == 0 {
		t.Fatalf("%+v, %v", survey, err)
	}
	if _, err := recovery.Recover(t.Context(), left.data); err != nil {
		t.Fatal(err)
	}
	c.start(t, 1)
	until(t, c.servers[1], "it is alone, has a vote, and tells why", func(r state.Reader) bool {
		cluster := tables.Cluster(r)
		return voters("s2")(r) && cluster != nil &&
			apimeta.IsStatusConditionTrue(cluster.Status.Conditions, object.MajorityLost)
	})
	told := false
	for e := range state.List[*corev1.Event](c.servers[1].store.View(), "") {
		told = told || e.Reason == object.MajorityLost && strings.Contains(e.Message, "gave up s1, s3")
	}
	note, _ := os.ReadFile(filepath.Join(left.data, "recoveries.log"))
	if !told || !strings.Contains(string(note), `"server":"s2"`) {
		t.Errorf("an Event tells of it: %t; the directory says %s", told, note)
	}
	if c.servers[1].trust.MayServe("s1") == nil || c.servers[1].trust.MayServe("s3") == nil {
		t.Error("the certificates of the given-up servers are still valid")
	}
	// A server that was given up is refused when it comes back.
	late, stop := c.sites[0].control(t)
	untilRemoved(t, late)
	_ = stop() // it may have ended by itself already, with the same error
}

func TestARecoveryIsRefusedWhileAMajorityExists(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	if _, err := recovery.Recover(t.Context(), c.sites[0].data); err == nil ||
		!strings.Contains(err.Error(), "by another process") {
		t.Errorf("recovering a running server: %v", err)
	}
	_, others := c.followers(t)
	for i := range c.servers {
		until(t, c.servers[i], "three have a vote", voters("s1", "s2", "s3"))
	}
	for _, i := range others {
		c.stop(t, i)
	}
	survey, err := recovery.Recover(t.Context(), c.sites[others[0]].data)
	if err == nil || !strings.Contains(err.Error(), "of 3 voters 2 are there") {
		t.Errorf("%v: %+v", err, survey)
	}
	// A restored server adopts its log under a new name. It must refuse if the log has other members, which can happen
	// after the server ran with a version that kept the old name.
	several := raftlog.Config{
		Dir:   filepath.Join(c.sites[others[0]].data, "raft"),
		ID:    "s4",
		Store: state.New(tables.Schema(), time.Now),
	}
	if err := raftlog.Adopt(several, "s4:7443"); err == nil || !strings.Contains(err.Error(), "others take part") {
		t.Errorf("another server takes its log: %v", err)
	}
	if _, err := recovery.Recover(t.Context(), t.TempDir()); err == nil ||
		!strings.Contains(err.Error(), "not the data directory of a server") {
		t.Errorf("recovering from an empty directory: %v", err)
	}
}

// A server that starts sets a damaged log aside. A survey must not: the log may be all that is left of the cluster.
func TestASurveyDoesNotTouchADamagedLog(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	_, others := c.followers(t)
	c.stop(t, others[0])
	data := c.sites[others[0]].data
	log := filepath.Join(data, "raft", "raft.db")
	if err := os.Truncate(log, 4096); err != nil {
		t.Fatal(err)
	}
	survey, err := recovery.TakeSurvey(t.Context(), data)
	if err == nil || !strings.Contains(err.Error(), "raft.db") ||
		!strings.Contains(err.Error(), "nothing was changed") {
		t.Errorf("%+v, %v", survey, err)
	}
	if left, err := os.Stat(log); err != nil || left.Size() != 4096 {
		t.Errorf("the log was touched: %v, %v", left, err)
	}
}
