package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/recovery"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func TestForceNewClusterRecoversFromLostQuorum(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	for i := range c.servers {
		until(t, c.servers[i], "three have a vote", voters("s1", "s2", "s3"))
	}
	for i := range c.servers {
		c.stop(t, i)
	}
	left := c.fixtures[1]
	survey, err := recovery.TakeSurvey(t.Context(), left.data, nil)
	if err != nil || survey.Server != "s2" || len(survey.Members) != 3 || survey.Index == 0 {
		t.Fatalf("%+v, %v", survey, err)
	}
	if _, err := recovery.ForceNewCluster(t.Context(), left.data, nil); err != nil {
		t.Fatal(err)
	}
	mustRecoverWithKey(t, c.fixtures[2].data)
	c.start(t, 1)
	until(t, c.servers[1], "it is alone, has a vote, and tells why", func(r state.Reader) bool {
		cluster := tables.Cluster(r)
		return voters("s2")(r) && cluster != nil &&
			apimeta.IsStatusConditionTrue(cluster.Status.Conditions, object.MajorityLost)
	})
	told := false
	for e := range state.List[*corev1.Event](c.servers[1].store.View(), "") {
		told = told || e.Reason == object.MajorityLost && strings.Contains(e.Message, "removed s1, s3")
	}
	note, _ := os.ReadFile(filepath.Join(left.data, "recoveries.log"))
	if !told || !strings.Contains(string(note), `"server":"s2"`) {
		t.Errorf("an Event tells of it: %t; the directory says %s", told, note)
	}
	if c.servers[1].trust.CheckNotRevoked("s1") == nil || c.servers[1].trust.CheckNotRevoked("s3") == nil {
		t.Error("the certificates of the given-up servers are still valid")
	}
	// A server that was removed is rejected when it comes back.
	late, stop := c.fixtures[0].startServer(t)
	untilRemoved(t, late)
	_ = stop() // it may have ended by itself already, with the same error
}

// mustRecoverWithKey forces a new cluster on a plain data directory, which must then need the key, CA first.
func mustRecoverWithKey(t *testing.T, dataDir string) {
	t.Helper()
	key, _ := servertest.NewKey(t)
	_, err := recovery.ForceNewCluster(t.Context(), dataDir, key)
	must(t, err)
	if survey, err := recovery.TakeSurvey(t.Context(), dataDir, key); err != nil || len(survey.Members) != 1 {
		t.Errorf("with the key: %+v, %v", survey, err)
	}
	_, err = recovery.TakeSurvey(t.Context(), dataDir, nil)
	if err == nil || !strings.Contains(err.Error(), "authority.pem: encrypted for") {
		t.Errorf("without the key: %v", err)
	}
}
