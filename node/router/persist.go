package router

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

const (
	// stateFile stores the routing configuration, so that it survives a crash. It never contains Secrets.
	stateFile = "hosts.json"
	// saveInterval is the minimum interval between two writes of stateFile.
	saveInterval = 5 * time.Second
)

// savedState is the content of stateFile.
type savedState struct {
	Update
	ForeignPorts []int32 `json:"foreign,omitempty"` // ports of other processes, which may start later than the router
}

// saveLoop saves the router's state soon after each change, until ctx ends.
func (r *Router) saveLoop(ctx context.Context) error {
	for r.dirty.Wait(ctx) {
		if err := r.save(); err != nil {
			r.Log.Warn("cannot save the routing configuration; a restarted router will need the agent", "err", err)
		}
		if !backoff.Sleep(ctx, saveInterval) {
			return nil
		}
	}
	return nil
}

func (r *Router) save() error {
	if r.draining.Load() {
		return nil // the file now belongs to the successor
	}
	r.mu.Lock()
	state := r.config.FullUpdate()
	r.mu.Unlock()
	state.Secrets = nil
	slices.SortFunc(state.Hosts, func(a, b ingress.Host) int { return cmp.Compare(a.Key(), b.Key()) })
	slices.SortFunc(state.Services, func(a, b Service) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	content, err := json.Marshal(savedState{state, r.listeners.foreignPorts()})
	if err != nil {
		return err
	}
	// The agent sends an empty update every few seconds, which should not sync the disk.
	path := filepath.Join(r.Dir, stateFile)
	if saved, err := os.ReadFile(path); err == nil && bytes.Equal(saved, content) {
		return nil
	}
	return atomicfile.ReplaceFile(path, content)
}

// restore serves the state that an earlier run has saved. Hosts with TLS have no certificate until the agent sends one.
// After a boot it serves nothing: until the agent has set up the network, no Pod can be reached, and packets to their
// addresses would take the default route.
func (r *Router) restore() {
	var state savedState
	err := atomicfile.ReadJSON(filepath.Join(r.Dir, stateFile), &state)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err != nil {
		r.Log.Warn("cannot read the saved routing configuration; waiting for the agent", "err", err)
		return
	}
	r.listeners.reserveForeignPorts(state.ForeignPorts)
	if state.Settings != nil && state.Settings.Gateway.IsValid() && !hostHasAddress(state.Settings.Gateway) {
		r.Log.Info("the Pod network is not set up yet; waiting for the agent")
		return
	}
	r.Apply(&state.Update)
}

// hostHasAddress reports whether one of the host's interfaces has an address. It is true if that is unknown.
func hostHasAddress(wanted netip.Addr) bool {
	addresses, err := net.InterfaceAddrs()
	return err != nil || slices.ContainsFunc(addresses, func(address net.Addr) bool {
		prefix, _ := netip.ParsePrefix(address.String()) // a zero prefix has no address
		return prefix.Addr() == wanted
	})
}
