package daemon

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/docker"
	"github.com/mainstay-cluster/mainstay/node/docker/networks"
	"github.com/mainstay-cluster/mainstay/node/network/ambassador"
	"github.com/mainstay-cluster/mainstay/node/network/dns"
	"github.com/mainstay-cluster/mainstay/node/network/routing"
)

// foreignNamesFile, in the node's directory, keeps networks.ForeignNames for the fallback server and the next agent.
const foreignNamesFile = "docker-names.json"

// addAmbassadors lets Compose services join the networks of this host's engine.
func (n *Node) addAmbassadors(host *Host, dir string, rt *docker.Runtime, names *dns.Server) {
	names.SetForeignNames(savedForeignNames(dir))
	rt.ObserveForeignNames(func(foreign networks.ForeignNames) {
		names.SetForeignNames(foreign)
		if err := saveForeignNames(dir, foreign); err != nil {
			n.Log.Warn("cannot save the names on Docker's networks for when the agent is down", "err", err)
		}
	})
	isHolding := false // holds expire unless they are renewed
	apply := func(ctx context.Context, network *nodeproto.Network, changed nodeproto.NetworkChange) error {
		if changed.Full || len(changed.Services) > 0 || isHolding {
			specs := ambassador.Wanted(network, n.Name)
			holds := func(s ambassador.Spec) bool { return len(s.Held) > 0 }
			isHolding = slices.ContainsFunc(slices.Collect(maps.Values(specs)), holds)
			rt.SetAmbassadors(ctx, specs)
		}
		return nil // each Pod reports its own failure
	}
	host.Subscribers = append(host.Subscribers, routing.Subscriber{Name: "Docker networks", Apply: apply})
	host.Tasks = append(host.Tasks, rt.RunAmbassadors)
}

func saveForeignNames(dir string, names networks.ForeignNames) error {
	path := filepath.Join(dir, foreignNamesFile)
	if len(names) > 0 {
		return atomicfile.WriteJSON(path, names)
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func savedForeignNames(dir string) (names networks.ForeignNames) {
	_ = atomicfile.ReadJSON(filepath.Join(dir, foreignNamesFile), &names) // most nodes have no such file
	return names
}
