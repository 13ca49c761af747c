package members

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/containeroutput"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestFormatLevelWaitsForEveryServer(t *testing.T) {
	at := func(name string, level int) *object.Server {
		return &object.Server{
			ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec:       object.ServerSpec{Level: level, Pending: name == "pending"},
		}
	}
	for name, tc := range map[string]struct {
		servers []object.Object
		want    int
	}{
		"none":                {nil, 0},
		"all say the same":    {[]object.Object{at("s1", 3), at("s2", 3)}, 3},
		"the lowest":          {[]object.Object{at("s1", 3), at("s2", 2)}, 2},
		"one has not said":    {[]object.Object{at("s1", 3), at("s2", 0)}, 0},
		"one has yet to join": {[]object.Object{at("s1", 3), at("pending", 2)}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			if got := commonLevel(statetest.New(t, tc.servers...).View()); got != tc.want {
				t.Errorf("level %d, want %d", got, tc.want)
			}
		})
	}
}

func TestFormatLevelRaiseRemovesOutputFromRevisions(t *testing.T) {
	const how = "Job a/migrate failed: Pod migrate-1 exited with code 3"
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Status.Level = containeroutput.OutputLevel - 1
	server := &object.Server{ObjectMeta: metav1.ObjectMeta{Name: "s1"}, Spec: object.ServerSpec{Level: object.Level}}
	rev := &object.Revision{ObjectMeta: metav1.ObjectMeta{Name: "r1"}}
	rev.Status.Message = how + ": hunter2"
	rev.SetLastNotification("forge", rev.Status.Message)
	store := statetest.New(t, cluster, server, rev)
	m := &Members{Peers: &peers.Peers{Store: store, Log: slog.New(slog.DiscardHandler)}}
	if err := m.raiseOnce(t.Context()); err != nil {
		t.Fatal(err)
	}
	got, _ := state.Get[*object.Revision](store.View(), state.KeyOf(rev))
	if got.Status.Message != how || strings.Contains(fmt.Sprint(got.Annotations), "hunter2") {
		t.Errorf("message %q, annotations %v", got.Status.Message, got.Annotations)
	}
}
