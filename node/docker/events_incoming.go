package docker

import (
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/events"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
)

const (
	// incomingSettleTime is how long no container must start before a rollout counts as over.
	incomingSettleTime = 2 * time.Second
	// maxIncomingDelay ends the wait on a host where containers start all the time.
	maxIncomingDelay = 15 * time.Second
)

// incomingImages postpones the events that the agent causes by naming an image that it has built or copied. They make
// it list all images, which would slow the engine down during the rollout.
type incomingImages struct {
	ids      []string         // of the images that still have their temporary name
	deadline time.Time        // zero if nothing is postponed
	settled  <-chan time.Time // receives when the postponed events are due
}

// postpones must see all events.
func (in *incomingImages) postpones(m events.Message) bool {
	switch m.Action {
	case events.ActionStart:
		if !in.deadline.IsZero() {
			in.restartTimer()
		}
	case events.ActionTag:
		if strings.HasPrefix(m.Actor.Attributes["name"], engine.IncomingRepository+":") {
			in.add(m.Actor.ID)
		}
		return slices.Contains(in.ids, m.Actor.ID)
	case events.ActionUnTag:
		if i := slices.Index(in.ids, m.Actor.ID); i >= 0 {
			in.ids = slices.Delete(in.ids, i, i+1) // another removal would be that of its real name
			return true
		}
	}
	return false
}

func (in *incomingImages) add(id string) {
	in.ids = append(in.ids, id)
	if in.deadline.IsZero() {
		in.deadline = time.Now().Add(maxIncomingDelay)
	}
	in.restartTimer()
}

func (in *incomingImages) restartTimer() {
	in.settled = time.After(min(incomingSettleTime, time.Until(in.deadline)))
}
