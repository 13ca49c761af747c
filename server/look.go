package server

import (
	"context"

	"github.com/mainstay-cluster/mainstay/forge/announce"
	"github.com/mainstay-cluster/mainstay/server/peers"
)

// lookRequest names the request that a follower uses to forward the forge's webhook to the leader.
const lookRequest = "look"

// askToLook makes the leader poll the repository now.
func (s *server) askToLook(ctx context.Context) error {
	_, err := peers.AtLeader(ctx, s.peers, lookRequest, struct{}{}, s.lookNow)
	return err
}

// lookNow triggers a poll of the repository and its pull requests. It never blocks, and repeated calls coalesce.
func (s *server) lookNow(context.Context, struct{}) (bool, error) {
	for _, look := range []chan struct{}{s.look, s.pulls} {
		select {
		case look <- struct{}{}:
		default:
		}
	}
	return true, nil
}

// readWebhooks reads the webhooks in file. It returns none if file is "".
func readWebhooks(file string) ([]*announce.Webhook, error) {
	if file == "" {
		return nil, nil
	}
	return announce.ReadWebhooks(file)
}
