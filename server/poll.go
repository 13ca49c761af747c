package server

import (
	"context"

	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/server/peers"
)

// handlePolls returns a function that makes the leader poll the repository now.
func (s *server) handlePolls() func(context.Context) error {
	onLeader := peers.Handle(s.peers, "look", s.pollNow)
	return func(ctx context.Context) error {
		_, err := onLeader(ctx, struct{}{})
		return err
	}
}

// pollNow triggers a poll of the repository and its pull requests. It never blocks, and repeated calls coalesce.
func (s *server) pollNow(context.Context, struct{}) (bool, error) {
	for _, trigger := range []chan struct{}{s.pollTrigger, s.pullRequestTrigger, s.previewTrigger} {
		wakeup.Send(trigger)
	}
	return true, nil
}
