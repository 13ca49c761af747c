package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// widget is an object of a kind that only the next version knows.
type widget struct{ corev1.ConfigMap }

func (w *widget) DeepCopyObject() runtime.Object { return &widget{*w.DeepCopy()} }

const newerLevel = object.Level + 1

// newer is the schema of the next version. This version cannot read it.
func newer() *state.Schema {
	s := tables.Schema()
	state.Register(s, object.Kind{
		GroupVersionKind: schema.GroupVersionKind{Group: "test", Version: "v1", Kind: "Widget"},
		Resource:         "widgets",
		Since:            newerLevel,
		New:              func() object.Object { return &widget{} },
	})
	state.SetLevels(s, state.Levels{Known: newerLevel, Reached: tables.Level})
	return s
}

func writeWidget(t *testing.T, s *server, name string) error {
	t.Helper()
	_, err := s.store.Update(t.Context(), func(tx *state.Txn) error {
		tx.Create(&widget{corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: "default"}}})
		return nil
	})
	return err
}

// upgrade restarts a server as the next version, and waits until it has announced that.
func (c *trio) upgrade(t *testing.T, i int) {
	t.Helper()
	c.stop(t, i)
	c.sites[i].wires.schema = newer()
	c.start(t, i)
	until(t, c.servers[i], "it has said what it reads", func(r state.Reader) bool {
		self, ok := state.Get[*object.Server](r, state.Key{Name: c.sites[i].name})
		return ok && self.Spec.Level == newerLevel
	})
}

// handTo makes server i the leader. It retries, because the former leader may not notice at once, and on a busy machine
// a different server may win the election.
func (c *trio) handTo(t *testing.T, i int) {
	t.Helper()
	var err error
	for deadline := time.Now().Add(hung); time.Now().Before(deadline); {
		if leader := c.leader(t); leader != i {
			_, err = c.sites[leader].admin().TransferLeadership(t.Context(), c.sites[i].name)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		led := c.servers[i].store.Leading(ctx)
		cancel()
		if led == nil {
			return
		}
	}
	t.Fatalf("%s does not lead: %v", c.sites[i].name, err)
}

// reached reports whether the cluster has this format level.
func reached(level int) func(state.Reader) bool {
	return func(r state.Reader) bool { return tables.Level(r) == level }
}

func TestNothingNewIsWrittenBeforeAllServersReadIt(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	leader, others := c.followers(t)
	refused := func(i int) {
		t.Helper()
		c.handTo(t, i)
		if err := writeWidget(t, c.servers[i], "early"); !errors.Is(err, state.ErrLevel) {
			t.Fatalf("with an older server as a member: %v", err)
		}
	}
	c.upgrade(t, others[0])
	refused(others[0])
	c.upgrade(t, others[1])
	refused(others[1])
	c.handTo(t, leader) // it is still the older version
	c.create(t, leader, "known")
	for _, s := range c.servers {
		until(t, s, "servers of both versions work together", func(r state.Reader) bool {
			_, ok := state.Get[*corev1.ConfigMap](r, state.Key{Namespace: "default", Name: "known"})
			return ok
		})
	}
	refused(others[0])
	c.upgrade(t, leader)
	for _, s := range c.servers {
		until(t, s, "all read the newer format", reached(newerLevel))
	}
	last := c.leader(t)
	if err := writeWidget(t, c.servers[last], "late"); err != nil {
		t.Fatal(err)
	}
	for _, s := range c.servers {
		until(t, s, "all have it", func(r state.Reader) bool { return state.Len[*widget](r) == 1 })
	}
}

// goneOver returns a cluster of three servers that have all been upgraded.
func goneOver(t *testing.T) *trio {
	t.Helper()
	c := newTrio(t, map[string]string{"web.yaml": web})
	for i := range c.servers {
		c.upgrade(t, i)
	}
	for _, s := range c.servers {
		until(t, s, "all read the newer format", reached(newerLevel))
	}
	return c
}

// runAlone runs a server that ends by itself, and returns its error.
func (s *site) runAlone(t *testing.T) error {
	t.Helper()
	listener, err := net.Listen("tcp", s.at)
	if err != nil {
		t.Fatal(err)
	}
	running, err := newServer(t.Context(), s.config(), listener)
	if err != nil {
		return err
	}
	defer running.raft.Close()
	ctx, cancel := context.WithTimeout(t.Context(), hung)
	defer cancel()
	return running.run(ctx, listener)
}

func TestTheLevelNeverGoesDown(t *testing.T) {
	c := goneOver(t)
	leader, others := c.followers(t)
	downgraded := others[0]
	c.stop(t, downgraded)
	c.sites[downgraded].wires.schema = nil
	unreadable := fmt.Sprintf(
		"the cluster has reached format level %d, this Mainstay knows up to %d, and what follows %v",
		newerLevel, object.Level, state.ErrNewer)
	if err := c.sites[downgraded].runAlone(t); err == nil ||
		!strings.Contains(err.Error(), peers.ErrOlder.Error()) && !strings.Contains(err.Error(), unreadable) {
		t.Errorf("a server that may not be able to read what the cluster writes ended with %v", err)
	}
	c.handTo(t, others[1])
	c.handTo(t, leader)
	for _, i := range []int{leader, others[1]} {
		if got := tables.Level(c.servers[i].store.View()); got != newerLevel {
			t.Errorf("server %d is at level %d", i, got)
		}
	}
	c.sites[downgraded].wires.schema = newer()
	c.start(t, downgraded)
	until(t, c.servers[downgraded], "upgraded, it is back", func(r state.Reader) bool {
		return reached(newerLevel)(r) && voters("s1", "s2", "s3")(r)
	})
}

func TestServersOfAnOlderVersionAreNotLetIn(t *testing.T) {
	c := goneOver(t)
	leader, others := c.followers(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	old := site{
		repo:   c.sites[0].repo,
		data:   filepath.Join(t.TempDir(), "old"),
		name:   "old",
		join:   []string{c.sites[0].at},
		secret: c.sites[leader].token(t, join.Wanted{Role: object.RoleServer}),
	}
	if _, err := newServer(t.Context(), old.config(), listener); err == nil ||
		!strings.Contains(err.Error(), "give it the version of the others") {
		t.Errorf("it is refused with %v", err)
	}
	// This one was admitted before the level was raised:
	p := c.servers[others[0]].peers
	self := map[string]any{"name": p.ID, "address": p.Advertise, "level": object.Level}
	if err := p.AskLeader(t.Context(), "enlist", self, new(any)); !errors.Is(err, peers.ErrOlder) {
		t.Errorf("it may not become a member because %v", err)
	}
}
