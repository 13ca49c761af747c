package entry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/server/datadir"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/pki"
)

// checkJoin checks --join and --token on a server that has already joined. Restarting with the original command line is
// fine, but another cluster's token is an error.
func (cfg Config) checkJoin(self datadir.Server, authority *pki.Authority) error {
	if len(cfg.Join) == 0 {
		return nil
	}
	if cfg.Token != "" {
		token, err := join.Parse(cfg.Token)
		if err != nil {
			return err
		}
		if !authority.Knows(token.Pin) {
			return fmt.Errorf("the data directory %s is that of server %s of another cluster than the token is for: "+
				"give another --data-dir, or move that one away", cfg.DataDir, self.Name)
		}
	}
	cfg.Log.Info("this machine is a server already: --join and --token are not needed and were not used",
		"server", self.Name)
	return nil
}

// joinServers joins a cluster as an additional server. It waits until a server answers, and gives up if one refuses.
// name is the name chosen by an interrupted attempt, or "".
func (cfg Config) joinServers(
	ctx context.Context, name string,
) (self datadir.Server, authority *pki.Authority, err error) {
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
	got, err := cfg.askToJoin(ctx, token, &link.JoiningServer{
		Name:    name,
		Address: cfg.Advertise,
		Version: cfg.Version,
		Level:   cfg.Schema.Level(),
	})
	if err != nil {
		return self, nil, err
	}
	self = datadir.Server{
		Name:    name,
		Joined:  true,
		Servers: got.Servers,
		Repo:    got.Repo,
		Branch:  got.Branch,
		Path:    got.Path,
	}
	if err := self.Save(cfg.DataDir); err != nil {
		return self, nil, err
	}
	// Install the CA last: its presence marks the join as complete.
	authority, err = pki.Install(cfg.pki(), []byte(got.Authority), []byte(got.AuthorityKey), time.Now)
	return self, authority, err
}

// joinToken returns the token with which this machine joins. name is the one that an interrupted attempt has chosen, or
// "".
func (cfg Config) joinToken(name string) (join.Token, error) {
	if len(cfg.Join) == 0 {
		return join.Token{}, fmt.Errorf(
			"server %s has not finished joining: give --join HOST:PORT and --token once more", name)
	}
	if pki.Kept(cfg.pki()) {
		return join.Token{}, fmt.Errorf("the data directory %s holds the authority of a cluster, but no server: "+
			"give another --data-dir, or move that one away", cfg.DataDir)
	}
	if cfg.Token == "" {
		return join.Token{}, errors.New("this machine is not a server of that cluster yet: " +
			"make a token on a server with `mainstay token create --role server`, and pass it with --token")
	}
	token, err := join.Parse(cfg.Token)
	if err != nil {
		return join.Token{}, fmt.Errorf("--token: %w", err)
	}
	return token, nil
}

// askToJoin asks the servers until one answers or refuses.
func (cfg Config) askToJoin(
	ctx context.Context, token join.Token, wanted *link.JoiningServer,
) (got link.Membership, err error) {
	client := token.Client(cfg.Join)
	err = join.Retry(ctx, cfg.Log, "server", func(ctx context.Context) error {
		got, err = client.Join(ctx, link.JoinRequest{Token: cfg.Token, Server: wanted})
		return err
	})
	if err == nil && got.AuthorityKey == "" {
		err = errors.New("the server's answer holds no authority: does it run the same version as this one?")
	}
	return got, err
}
