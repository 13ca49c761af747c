package docker

import (
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestForeignPortsCacheExpires(t *testing.T) {
	event := time.Unix(1e9, 0)
	for name, tc := range map[string]struct {
		listed time.Duration // relative to the event
		age    time.Duration
		want   bool
	}{
		"listed before the event":        {listed: -time.Second, age: 2 * time.Second},
		"listed right after the event":   {listed: time.Second, age: 10 * time.Second},
		"listed well after the event":    {listed: 2 * engine.ListLag, age: 10 * time.Second, want: true},
		"listed too long ago to be sure": {listed: 2 * engine.ListLag, age: engine.ForeignTTL},
	} {
		var c engine.ForeignCache
		c.Invalidate(event)
		c.Set(nil, event.Add(tc.listed))
		if _, got := c.Get(event.Add(tc.listed + tc.age)); got != tc.want {
			t.Errorf("%s: valid = %v, want %v", name, got, tc.want)
		}
	}
}

// engineWithLateContainer returns a Runtime that has listed the ports once. After that, somebody else's container has
// published port 5353/UDP.
func engineWithLateContainer(t *testing.T) (rt *Runtime, stopEvents func()) {
	var lists atomic.Int32
	rt = stubEngine(t, newestAPI, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		list := []container.Summary{}
		if lists.Add(1) > 1 {
			port := container.Port{IP: "0.0.0.0", PublicPort: 5353, Type: "udp"}
			list = append(list, container.Summary{Names: []string{"/theirs"}, Ports: []container.Port{port}})
		}
		respondJSON(w, list)
	}))
	stopEvents = rt.engine.Cache.FollowEvents()
	_, err := rt.engine.ListForeignPorts(t.Context())
	check(t, err)
	return rt, stopEvents
}

func TestForeignPortsAreListedAgainOnlyIfTheyMayHaveChanged(t *testing.T) {
	startOf := func(labels map[string]string) events.Message {
		actor := events.Actor{ID: "a", Attributes: labels}
		return events.Message{Type: events.ContainerEventType, Action: events.ActionStart, Actor: actor}
	}
	for name, tc := range map[string]struct {
		happen    func(rt *Runtime, stopEvents func())
		wantPorts int
	}{
		"a Pod starts": {happen: func(rt *Runtime, _ func()) {
			rt.translateEvent(startOf(map[string]string{
				engine.LabelUID:     "uid",
				engine.LabelCluster: rt.engine.Cluster,
			}))
		}},
		"another container starts": {
			happen:    func(rt *Runtime, _ func()) { rt.translateEvent(startOf(nil)) },
			wantPorts: 1,
		},
		"the events end": {happen: func(_ *Runtime, stopEvents func()) { stopEvents() }, wantPorts: 1},
	} {
		t.Run(name, func(t *testing.T) {
			rt, stopEvents := engineWithLateContainer(t)
			tc.happen(rt, stopEvents)
			users, err := rt.engine.ListForeignPorts(t.Context())
			check(t, err)
			if len(users) != tc.wantPorts {
				t.Errorf("ports = %v, want %d", users, tc.wantPorts)
			}
		})
	}
}

func TestP12PodTakesNoPortWhoseEventIsLate(t *testing.T) {
	rt, _ := engineWithLateContainer(t)
	port := corev1.ContainerPort{HostPort: 5353, ContainerPort: 53, Protocol: corev1.ProtocolUDP}
	pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Ports: []corev1.ContainerPort{port}}}}}
	err := rt.checkHostPortsFree(t.Context(), pod)
	if _, waits := errors.AsType[*runtime.WaitError](err); !waits {
		t.Errorf("error = %v, want the Pod to wait for its port", err)
	}
}

func TestComposeContainersAreThoseOfServices(t *testing.T) {
	ofShop := func(name, oneOff string) container.Summary {
		labels := map[string]string{engine.ComposeProjectLabel: "shop", engine.ComposeOneOffLabel: oneOff}
		return container.Summary{Names: []string{"/" + name}, Labels: labels}
	}
	rt := stubEngine(t, newestAPI, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		respondJSON(w, []container.Summary{ofShop("db", "False"), ofShop("run", "True"), ofShop("same-image", "")})
	}))
	got, err := rt.ComposeContainers(t.Context())
	check(t, err)
	if len(got) != 1 || !slices.Equal(got["shop"], []string{"db"}) {
		t.Errorf("got %v, want only db of shop", got)
	}
}
