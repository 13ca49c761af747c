package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/internal/joinclient"
	"github.com/mainstay-cluster/mainstay/internal/jointoken"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/pki"
)

// checkJoin checks --join and --token on a server that has already joined. Restarting with the original command line is
// fine, but another cluster's token is an error.
func (cfg Config) checkJoin(self datadir.Server, ca *pki.CA) error {
	if len(cfg.Join) == 0 {
		return nil
	}
	if !cfg.Token.IsZero() {
		token, err := jointoken.Parse(cfg.Token.Reveal())
		if err != nil {
			return err
		}
		if !ca.KnowsPin(token.Pin) {
			return fmt.Errorf("the data directory %s belongs to server %s in a different cluster than the token's: "+
				"use a different --data-dir, or run `mainstay reset --identity`", cfg.DataDir, self.Name)
		}
	}
	cfg.Log.Info("this server has already joined: ignoring --join and --token",
		"server", self.Name)
	return nil
}

// joinServers joins a cluster as an additional server. It waits until a server responds, and gives up if a server
// rejects the request. name is the name chosen by an interrupted attempt, or "".
func (cfg Config) joinServers(
	ctx context.Context, name string,
) (self datadir.Server, ca *pki.CA, err error) {
	token, err := cfg.joinToken(name)
	if err != nil {
		return self, nil, err
	}
	if name == "" {
		if name, err = newName(cfg.Name); err != nil {
			return self, nil, err
		}
	}
	cfg.Log.Info("joining", "server", name, "at", cfg.Join, "advertise", cfg.Advertise)
	membership, err := cfg.requestJoin(ctx, token, &nodeproto.JoiningServer{
		Name:       name,
		Address:    cfg.Advertise,
		Version:    cfg.Version,
		Level:      cfg.Schema.Level(),
		Recipients: cfg.Key.Recipients(),
	})
	if err != nil {
		return self, nil, err
	}
	self = datadir.Server{
		Name:    name,
		Joined:  true,
		Servers: membership.Servers,
		Repo:    membership.Repo,
		Branch:  membership.Branch,
		Path:    membership.Path,
	}
	if err := self.Save(cfg.DataDir); err != nil {
		return self, nil, err
	}
	// Install the CA last: its presence marks the join as complete.
	ca, err = cfg.pkiDir().Install([]byte(membership.CA), []byte(membership.CAKey), time.Now)
	return self, ca, err
}

// joinToken returns the token with which this host joins. name is the server name chosen by an interrupted attempt, or
// "".
func (cfg Config) joinToken(name string) (jointoken.Token, error) {
	if len(cfg.Join) == 0 {
		return jointoken.Token{}, fmt.Errorf(
			"server %s has not finished joining: start it again with --join HOST:PORT and --token", name)
	}
	if pki.Exists(cfg.pkiDir().Path) {
		return jointoken.Token{}, fmt.Errorf("the data directory %s contains a cluster CA but no server identity: "+
			"use a different --data-dir, or run `mainstay reset --identity`", cfg.DataDir)
	}
	if cfg.Token.IsZero() {
		return jointoken.Token{}, errors.New("this server has not joined the cluster yet: " +
			"create a token on a server with `mainstay token create --role server`, and pass it with --token")
	}
	token, err := jointoken.Parse(cfg.Token.Reveal())
	if err != nil {
		return jointoken.Token{}, fmt.Errorf("--token: %w", err)
	}
	return token, nil
}

// requestJoin asks the servers until one responds or rejects the request.
func (cfg Config) requestJoin(
	ctx context.Context, token jointoken.Token, joining *nodeproto.JoiningServer,
) (membership nodeproto.Membership, err error) {
	client := joinclient.New(token, cfg.Join)
	err = joinclient.Retry(ctx, cfg.Log, "server", func(ctx context.Context) error {
		membership, err = client.Join(ctx, nodeproto.JoinRequest{Token: cfg.Token.Reveal(), Server: joining})
		return err
	})
	if err == nil && membership.CAKey == "" {
		err = errors.New("the join response contains no CA key: check that all servers run the same version")
	}
	return membership, err
}
