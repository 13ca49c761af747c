package server

import (
	"cmp"
	"context"
	"net"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/controllers/alerts"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/leader"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
)

// addressOnly is a listener that a server can be created with, but that it cannot serve.
type addressOnly struct{ net.Listener }

func (addressOnly) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7443} }

// Network connects an InProcess with other servers. The zero value is for a cluster with one server.
type Network struct {
	Listener net.Listener // its address must be a *net.TCPAddr
	Dial     peers.Dial
}

// InProcess is a server without sockets, which can therefore run in virtual time. Its clients call API directly.
// Package simulation uses it. Leader and Alerts may be changed before Tasks is called.
type InProcess struct {
	Store  *state.Store
	API    *apiserver.API
	Health *health.Monitor
	Gate   *join.Gate
	Leader *leader.Runner
	Alerts alerts.Config

	server   *server
	listener net.Listener // nil without other servers
}

// NewInProcess opens a server's data directory. Close it after use.
func NewInProcess(ctx context.Context, cfg Config, network Network) (*InProcess, error) {
	cfg.hooks.dial = network.Dial
	s, err := newServer(ctx, cfg, cmp.Or[net.Listener](network.Listener, addressOnly{}))
	if err != nil {
		return nil, err
	}
	return &InProcess{
		Store:  s.store,
		API:    s.api,
		Health: s.health,
		Gate:   s.gate,
		Leader: s.runner,
		Alerts: s.alertsConfig(),

		server:   s,
		listener: network.Listener,
	}, nil
}

// Tasks returns what the caller must run concurrently. whileLeading runs in each term, beside the leader's own work.
func (p *InProcess) Tasks(whileLeading ...func(context.Context) error) []func(context.Context) error {
	s := p.server
	s.runner.Alerts = alerts.New(p.Alerts)
	lead := func(ctx context.Context) error {
		g, ctx := errgroup.WithContext(ctx)
		for _, task := range append(whileLeading, s.runner.Run) {
			g.Go(func() error { return task(ctx) })
		}
		return g.Wait()
	}
	tasks := []func(context.Context) error{
		s.members.MaintainMembership, s.trust.Run, s.heartbeats.Run,
		s.catchUp, s.audit.Run, s.compactFeeds, s.health.Run, s.observer.Run,
		func(ctx context.Context) error { return s.raft.RunLeader(ctx, lead) },
	}
	if p.listener == nil {
		return append(tasks, s.api.Run)
	}
	return append(tasks, s.runner.Prefetch, func(ctx context.Context) error { return s.serve(ctx, p.listener) })
}

// Plan responds as to `mainstay plan`.
func (p *InProcess) Plan(ctx context.Context, req apiserver.PlanRequest) (any, error) {
	return p.server.plan(ctx, req)
}

// PollNow has the repository polled.
func (p *InProcess) PollNow(ctx context.Context) {
	_, _ = p.server.pollNow(ctx, struct{}{}) // it never fails
}

// Close closes the log, once the Tasks have returned.
func (p *InProcess) Close() { p.server.raft.Close() }
