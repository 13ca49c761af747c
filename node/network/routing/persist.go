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

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

const (
	networkFile = "routes.json"
	// encodeDelayFactor and writeDelayFactor bound the cost of saving: after each save, runSaveLoop waits for
	// encodeDelayFactor times the time spent encoding plus writeDelayFactor times the time spent writing. Encoding has
	// the larger factor because CPU time is scarcer than disk time.
	encodeDelayFactor = 20
	writeDelayFactor  = 2
	// saveRetryDelay is the pause after a failed save.
	saveRetryDelay = 5 * time.Second
	// catchUpTimeout limits catchUp. Meanwhile the node's rules stay as they are, and so do its DNS names.
	catchUpTimeout = 5 * time.Second
	// fieldsVersion is incremented when objects of the network get new fields. Older agents omit such fields from the
	// file. 1: rate limits and CORS of Ingresses. 2: middlewares and conditions. 3: the network's settings.
	fieldsVersion = 3
)

// savedNetwork is what the file holds.
type savedNetwork struct {
	nodeproto.NetworkResponse
	// Kinds lists the kinds of objects known to the binary that wrote the file.
	Kinds  []string `json:"kinds"`
	Fields int      `json:"fields,omitempty"` // fieldsVersion of the binary that wrote the file
}

func readSaved(dir string) (*savedNetwork, error) {
	raw, err := os.ReadFile(filepath.Join(dir, networkFile))
	if err != nil {
		return nil, fmt.Errorf("read saved network state: %w", err)
	}
	var file savedNetwork
	if err := json.Unmarshal(raw, &file); err != nil {
		return nil, fmt.Errorf("parse saved network state in %s: %w", networkFile, err)
	}
	return &file, nil
}

// Saved returns the network that a Follower has last saved in its DataDir.
func Saved(dir string) (*nodeproto.Network, error) {
	file, err := readSaved(dir)
	if err != nil {
		return nil, err
	}
	n := nodeproto.NewNetwork()
	n.Merge(&file.NetworkResponse)
	return n, nil
}

// restore loads the network that an earlier run saved. If there was a saved network, the returned change has Full set.
func (f *Follower) restore() (nodeproto.NetworkChange, error) {
	if f.cfg.DataDir == "" {
		return nodeproto.NetworkChange{}, nil
	}
	file, err := readSaved(f.cfg.DataDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nodeproto.NetworkChange{}, nil
	}
	if err != nil {
		return nodeproto.NetworkChange{}, err
	}
	if !slices.Equal(file.Kinds, nodeproto.NetworkKinds()) || file.Fields != fieldsVersion {
		file.Store, file.Version = "", 0 // written by another version: fetch the whole network again
	}
	return f.merge(&file.NetworkResponse), nil
}

// catchUp waits for the changes that the agent applied but did not save before it restarted. Applying the saved network
// without them would roll the node's rules back to old endpoints.
func (f *Follower) catchUp(ctx context.Context) {
	select {
	case resp := <-f.responses:
		f.receive(&resp)
	case <-time.After(catchUpTimeout):
	case <-ctx.Done():
	}
}

// runSaveLoop saves the network soon after each change, so that the change survives a power failure. It runs until ctx
// is done. Pauses between saves keep the cost low.
func (f *Follower) runSaveLoop(ctx context.Context) error {
	for f.unsaved.Wait(ctx) {
		backoff.Sleep(ctx, f.save())
	}
	return nil
}

// savePending saves any change that runSaveLoop has not saved yet.
func (f *Follower) savePending() {
	select {
	case <-f.unsaved:
		f.save()
	default:
	}
}

// save writes the whole network as the servers described it. Local corrections are not saved, because the agent
// rediscovers them after a restart. It returns how long to pause before the next save.
func (f *Follower) save() time.Duration {
	if f.cfg.DataDir == "" {
		return 0
	}
	start := time.Now()
	f.mu.Lock()
	file := savedNetwork{
		NetworkResponse: f.received.Response(f.store, f.version),
		Kinds:           nodeproto.NetworkKinds(),
		Fields:          fieldsVersion,
	}
	f.mu.Unlock()
	raw, err := json.Marshal(file)
	encoded := time.Now()
	if err == nil {
		err = os.MkdirAll(f.cfg.DataDir, 0o700)
	}
	if err == nil {
		err = atomicfile.ReplaceFile(filepath.Join(f.cfg.DataDir, networkFile), raw)
	}
	if err != nil {
		f.cfg.Log.Warn("cannot save the network state, which is needed to restart without a server", "err", err)
		f.unsaved.Send()
		return saveRetryDelay
	}
	f.marker.clear(f.unsaved)
	return encodeDelayFactor*encoded.Sub(start) + writeDelayFactor*time.Since(encoded)
}
