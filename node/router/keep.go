package router

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/mainstay-cluster/mainstay/durable"
)

const (
	// keptFile stores what the router serves, so that it survives a reboot. It never contains Secrets.
	keptFile = "hosts.json"
	// keepEvery is the shortest pause between two writes of keptFile.
	keepEvery = 5 * time.Second
)

// kept is the content of keptFile.
type kept struct {
	Update
	Foreign []int32 `json:"foreign,omitempty"` // ports of other programs, which may start later than the router
}

// keep saves the router's state soon after each change, until ctx ends.
func (r *Router) keep(ctx context.Context) error {
	for {
		select {
		case <-r.unsaved:
		case <-ctx.Done():
			return nil
		}
		if err := r.save(); err != nil {
			r.Log.Warn("the hosts could not be saved for a restart without the agent", "err", err)
		}
		select {
		case <-time.After(keepEvery):
		case <-ctx.Done():
			return nil
		}
	}
}

func (r *Router) save() error {
	if r.leaving.Load() {
		return nil // the file now belongs to the successor
	}
	r.mu.Lock()
	known := r.known.all()
	r.mu.Unlock()
	known.Secrets = nil
	content, err := json.Marshal(kept{known, r.ports.usedByOthers()})
	if err != nil {
		return err
	}
	return durable.ReplaceFile(filepath.Join(r.Dir, keptFile), content)
}

// restore serves the state that an earlier run has saved. Hosts with TLS have no certificate until the agent sends it.
func (r *Router) restore() {
	content, err := os.ReadFile(filepath.Join(r.Dir, keptFile))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var known kept
	if err == nil {
		err = json.Unmarshal(content, &known)
	}
	if err != nil {
		r.Log.Warn("cannot read the saved hosts; waiting for the agent", "err", err)
		return
	}
	r.ports.expect(known.Foreign)
	r.Apply(&known.Update)
}
