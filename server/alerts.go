package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/controllers/alerts"
	"github.com/mainstay-cluster/mainstay/controllers/alerts/receiver"
	"github.com/mainstay-cluster/mainstay/controllers/externalsecret"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

func (s *server) alertsConfig() alerts.Config {
	return alerts.Config{
		Store:    s.store,
		Checks:   s.health.Current,
		Observe:  s.health.Observe,
		Watchdog: &s.health.Watchdog,
		Servers:  alertServers{s.peers},
		Webhooks: s.alertWebhooks(),
		Dial:     s.dialReceiver,
		DataDir:  s.cfg.DataDir,
		Log:      s.log,
	}
}

// alertWebhooks returns the lines of --webhooks that get alerts.
func (s *server) alertWebhooks() (hooks []alerts.Webhook) {
	for _, hook := range s.webhooks {
		name := hook.Listener().Name
		if hook.Alerts && !slices.ContainsFunc(hooks, func(h alerts.Webhook) bool { return h.Name == name }) {
			hooks = append(hooks, alerts.Webhook{Name: name, Target: hook.Target})
		}
	}
	return hooks
}

// alertHosts returns the hosts that receivers in Git may use. Servers that enforce a minimum policy do not trust
// commits with their network, so they allow only Services by default.
func (c Config) alertHosts() (netguard.Hosts, error) {
	hosts, err := netguard.ParseHosts(c.AlertHosts)
	switch {
	case err != nil:
		return nil, fmt.Errorf("--alert-hosts: %w", err)
	case len(hosts) == 0 && c.Minimum.IsSet():
		return netguard.Services(), nil
	}
	return hosts, nil
}

func (s *server) dialReceiver(ctx context.Context, _, address string) (net.Conn, error) {
	conn, err := externalsecret.Dial(ctx, s.store.View(), s.alertHosts, address)
	switch {
	case errors.Is(err, netguard.ErrForbidden):
		err = &receiver.Error{Reason: "receivers may not use link-local, unspecified, multicast or metadata addresses"}
	case errors.Is(err, netguard.ErrNotAllowed):
		err = &receiver.Error{Reason: "the servers do not allow its host: add it to --alert-hosts"}
	case errors.Is(err, externalsecret.ErrNoService):
		err = &receiver.Error{Reason: "its host is not a Service with a cluster IP"}
	}
	return conn, err
}

// raftQueryTimeout bounds a question to the other servers.
const raftQueryTimeout = 5 * time.Second

// alertServers implements alerts.Servers.
type alertServers struct{ *peers.Peers }

func (a alertServers) ConfirmLeadership(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, raftQueryTimeout)
	defer cancel()
	if err := a.ReadIndex(ctx); err != nil {
		return err
	}
	if leader, _ := a.Raft.Leader(); leader != a.ID { // a follower can read, too
		return state.ErrNotLeader
	}
	return nil
}

func (a alertServers) HasLeader() bool {
	leader, _ := a.Raft.Leader()
	return leader != ""
}

func (a alertServers) IsFirstSurvivor(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, raftQueryTimeout)
	defer cancel()
	servers, _ := a.Raft.Servers(ctx) // if in doubt, a second alert is better than none
	return !slices.ContainsFunc(servers, func(s raftlog.Server) bool { return s.Reachable && s.ID < a.ID })
}
