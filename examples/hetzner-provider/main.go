// Command hetzner-provider creates the machines of node pools as servers in Hetzner Cloud. Pass it to --node-provider:
// see docs/reference/node-providers.md.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/mainstay-cluster/mainstay/sched/nodepool/provider"
)

func main() {
	c, err := newCloud(os.Getenv)
	if err == nil {
		err = provider.Serve(context.Background(), c, os.Args[1:], os.Stdin, os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// newCloud reads the settings from the environment. They decide who can reach a machine and what runs on it as root,
// so they are not parameters, which anyone who can push may change.
func newCloud(getenv func(string) string) (c *cloud, err error) {
	c = &cloud{sshKey: getenv("HCLOUD_SSH_KEY")}
	c.api = api{
		endpoint:   cmp.Or(getenv("HCLOUD_ENDPOINT"), "https://api.hetzner.cloud/v1"),
		token:      getenv("HCLOUD_TOKEN"),
		firstDelay: time.Second, // the rate limit recovers by one request a second
	}
	if c.api.token == "" {
		return nil, errors.New("HCLOUD_TOKEN is not set: give the server an API token that can read and write")
	}
	for name, id := range map[string]*int64{"HCLOUD_NETWORK": &c.network, "HCLOUD_FIREWALL": &c.firewall} {
		if *id, err = strconv.ParseInt(cmp.Or(getenv(name), "0"), 10, 64); err != nil {
			return nil, fmt.Errorf("%s must be a numeric ID, not %q", name, getenv(name))
		}
	}
	if path := getenv("HCLOUD_SETUP_SCRIPT"); path != "" {
		if c.setup, err = os.ReadFile(path); err != nil {
			return nil, fmt.Errorf("HCLOUD_SETUP_SCRIPT: %w", err)
		}
	}
	return c, nil
}
