package routing

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/durable"
	"github.com/mainstay-cluster/mainstay/node/link"
)

const (
	networkFile = "routes.json"
	// encodeShare and writeShare bound the cost of saving: after each save, keep pauses for encodeShare times the time
	// spent encoding plus writeShare times the time spent writing. Encoding costs processor time, which is scarcer.
	encodeShare = 20
	writeShare  = 2
	// saveAgain is the pause after a failed save.
	saveAgain = 5 * time.Second
)

// kept is what the file holds.
type kept struct {
	link.NetworkResponse
	// Kinds lists the kinds of objects known to the program that wrote the file.
	Kinds []string `json:"kinds"`
}

// restore loads the network that an earlier run saved. The change is Whole if there was one.
func (f *Follower) restore() (link.NetworkChange, error) {
	if f.cfg.DataDir == "" {
		return link.NetworkChange{}, nil
	}
	raw, err := os.ReadFile(filepath.Join(f.cfg.DataDir, networkFile))
	if errors.Is(err, fs.ErrNotExist) {
		return link.NetworkChange{}, nil
	}
	if err != nil {
		return link.NetworkChange{}, fmt.Errorf("read the network: %w", err)
	}
	var file kept
	if err := json.Unmarshal(raw, &file); err != nil {
		return link.NetworkChange{}, fmt.Errorf("read the network from %s: %w", networkFile, err)
	}
	if !slices.Equal(file.Kinds, link.NetworkKinds()) {
		file.Store, file.Version = "", 0 // written by another version: fetch the whole network again
	}
	change := f.merge(&file.NetworkResponse)
	select {
	case <-f.unsaved: // merge marked it as unsaved, but it comes from the file
	default:
	}
	return change, nil
}

// keep saves the network soon after each change, until ctx ends: a power cut must not lose it. Pauses between saves
// keep the cost low.
func (f *Follower) keep(ctx context.Context) error {
	for {
		select {
		case <-f.unsaved:
			pause(ctx, f.save())
		case <-ctx.Done():
			return nil
		}
	}
}

// keepLast saves a last change that keep did not get to.
func (f *Follower) keepLast() {
	select {
	case <-f.unsaved:
		f.save()
	default:
	}
}

// save writes the whole network as the servers described it, without local corrections, which are rediscovered after a
// restart. It returns how long to pause before the next save.
func (f *Follower) save() time.Duration {
	if f.cfg.DataDir == "" {
		return 0
	}
	start := time.Now()
	f.mu.Lock()
	file := kept{NetworkResponse: f.received.Response(f.store, f.after), Kinds: link.NetworkKinds()}
	f.mu.Unlock()
	raw, err := json.Marshal(file)
	encoded := time.Now()
	if err == nil {
		err = os.MkdirAll(f.cfg.DataDir, 0o700)
	}
	if err == nil {
		err = durable.ReplaceFile(filepath.Join(f.cfg.DataDir, networkFile), raw)
	}
	if err != nil {
		f.cfg.Log.Warn("cannot save the network for a restart without servers", "err", err)
		nudge(f.unsaved)
		return saveAgain
	}
	return encodeShare*encoded.Sub(start) + writeShare*time.Since(encoded)
}
