package docker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/events"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
)

func imageEvent(action events.Action, id, name string) events.Message {
	actor := events.Actor{ID: id, Attributes: map[string]string{"name": name}}
	return events.Message{Type: events.ImageEventType, Action: action, Actor: actor}
}

func TestOnlyTheNamingOfAnIncomingImageIsPostponed(t *testing.T) {
	var incoming incomingImages
	for i, tc := range []struct {
		event events.Message
		want  bool
	}{
		{imageEvent(events.ActionTag, "new", engine.IncomingRepository+":a"), true},
		{imageEvent(events.ActionTag, "other", "web:1"), false},
		{imageEvent(events.ActionUnTag, "other", "other"), false},
		{imageEvent(events.ActionTag, "new", "shop:1"), true},
		{imageEvent(events.ActionUnTag, "new", "new"), true},
		{imageEvent(events.ActionUnTag, "new", "new"), false}, // somebody has removed its real name
		{imageEvent(events.ActionDelete, "new", "new"), false},
	} {
		if got := incoming.postpones(tc.event); got != tc.want {
			t.Errorf("event %d is postponed: %t, want %t", i, got, tc.want)
		}
	}
}

func TestIncomingImageIsReportedAfterTheRollout(t *testing.T) {
	for starts, want := range map[int]time.Duration{0: 2 * time.Second, 3: 5 * time.Second, 14: 15 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var incoming incomingImages
			start := events.Message{Type: events.ContainerEventType, Action: events.ActionStart}
			if incoming.postpones(start) || incoming.settled != nil {
				t.Fatal("a start without a new image has an effect")
			}
			began := time.Now()
			incoming.postpones(imageEvent(events.ActionTag, "new", engine.IncomingRepository+":a"))
			for range starts {
				time.Sleep(time.Second)
				if incoming.postpones(start) {
					t.Fatal("the start of a container is postponed")
				}
			}
			if got := (<-incoming.settled).Sub(began); got != want {
				t.Errorf("with %d starts, the image is reported after %v, want %v", starts, got, want)
			}
		})
	}
}
