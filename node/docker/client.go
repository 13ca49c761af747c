package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/docker/docker/client"
)

// engine holds the client of the Docker Engine. An engine that is upgraded while the agent runs may refuse the API
// version that was negotiated before, and Docker's client negotiates only once, so the client is replaced then.
type engine struct {
	host string

	mu      sync.Mutex
	client  *client.Client // guarded by mu
	version string         // of the API, as the engine last reported it; guarded by mu
}

// CheckHost returns an error if host is not a valid address of an engine for Config.Host. It does not connect to it.
func CheckHost(host string) error {
	cli, err := clientOf(host)
	if err != nil {
		return err
	}
	return cli.Close()
}

func clientOf(host string) (*client.Client, error) {
	options := []client.Opt{client.WithAPIVersionNegotiation(), client.FromEnv}
	if host != "" {
		options[1] = client.WithHost(host)
	}
	cli, err := client.NewClientWithOpts(options...)
	if err != nil {
		host = cmp.Or(host, os.Getenv(client.EnvOverrideHost))
		return nil, fmt.Errorf("docker host %q: %w: it is like unix:///var/run/docker.sock", host, err)
	}
	return cli, nil
}

func openEngine(host string) (*engine, error) {
	cli, err := clientOf(host)
	return &engine{host: host, client: cli}, err
}

// cli returns the current client.
func (r *Runtime) cli() *client.Client {
	r.engine.mu.Lock()
	defer r.engine.mu.Unlock()
	return r.engine.client
}

// renew replaces the client if the engine's API version has changed. Calls that use the old client can finish.
func (e *engine) renew(ctx context.Context) error {
	ctx, cancel := within(ctx, readTimeout, "ping")
	defer cancel()
	next, err := clientOf(e.host)
	if err != nil {
		return err
	}
	ping, err := next.Ping(ctx)
	if err == nil && ping.APIVersion == "" {
		err = errors.New("the engine does not say its API version")
	}
	if err != nil {
		return errors.Join(because(ctx, err), next.Close())
	}
	next.NegotiateAPIVersionPing(ping)
	e.mu.Lock()
	if ping.APIVersion != e.version {
		e.version, e.client, next = ping.APIVersion, next, e.client
	}
	e.mu.Unlock()
	return next.Close() // next is now the old client, unless the version is unchanged
}
