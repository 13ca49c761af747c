package cli

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// addFetcher adds --offline to a command that loads manifests, and returns the fetcher that the flag configures.
func addFetcher(cmd *cobra.Command) *fetch.User {
	var printing sync.Mutex
	fetcher := &fetch.User{Progress: func(ref remote.Ref) {
		printing.Lock()
		defer printing.Unlock()
		fmt.Fprintf(cmd.ErrOrStderr(), "Fetching %s\n", ref)
	}}
	if dir, err := os.UserCacheDir(); err == nil {
		fetcher.Dir = filepath.Join(dir, "mainstay", "remote")
	}
	cmd.Flags().BoolVar(&fetcher.Offline, "offline", false, "do not fetch charts and other remote inputs")
	return fetcher
}

// newLoader returns a Loader for the manifests in dir. It takes the clone's remotes for the servers' --repo.
func newLoader(fetcher *fetch.User, dir string) *load.Loader {
	return &load.Loader{Fetcher: fetcher, OwnURLs: remoteURLs(dir)}
}

// remoteURLs returns the addresses of the remotes of the clone that holds dir, if there is one.
func remoteURLs(dir string) (urls []string) {
	c, err := openClone(dir)
	if err != nil {
		return nil
	}
	remotes, _ := c.Remotes() // spec.repositoryURLs still applies
	for _, r := range remotes {
		urls = append(urls, r.Config().URLs...)
	}
	return urls
}

// unlockedInputs returns the inputs of the active revision and of a held head that are not in the repository.
func (t *planTarget) unlockedInputs() (pins remote.Pins) {
	for _, r := range t.revisions {
		isHeldHead := r.Status.Phase == object.RevisionHeld && r.Spec.Commit == t.cluster.Status.Head
		if r.Name == t.cluster.Status.Revision || isHeldHead {
			pins = append(pins, r.Spec.Inputs...)
		}
	}
	return slices.DeleteFunc(pins, func(in object.RemoteInput) bool { return in.Locked })
}

// addInputs adds a lock of a tree's inputs to the files of a plan. It omits what the server has and may show to
// anybody. It also omits unlocked inputs that exceed the limit of an upload, which the server may be able to fetch.
func addInputs(ctx context.Context, files, sources map[string][]byte, inputs []remote.Input, stored remote.Pins) error {
	room := limits.TreeBytes
	for _, data := range slices.Concat(slices.Collect(maps.Values(files)), slices.Collect(maps.Values(sources))) {
		room -= len(data)
	}
	var lock remote.Lock
	for _, in := range inputs {
		isPublic := func(pin object.RemoteInput) bool {
			return pin.Key == in.Key && len(pin.Secrets) == 0 && (!in.Locked || pin.Digest == in.RemoteInput.Digest)
		}
		if slices.ContainsFunc(stored, isPublic) {
			continue
		}
		data, err := in.Bytes(ctx)
		if err != nil {
			return err
		}
		if in.Locked || len(data) <= room {
			entry := in.LockEntry(data)
			lock.Inputs, room = append(lock.Inputs, entry), room-len(data)
			files[path.Join(remote.LockDir, entry.File)] = data
		}
	}
	if len(lock.Inputs) > 0 {
		files[remote.LockFile] = lock.Encode()
	}
	return nil
}

func unlockedNames(inputs []object.RemoteInput) (names []string) {
	for _, in := range inputs {
		if !in.Locked {
			names = append(names, in.String())
		}
	}
	return slices.Compact(names)
}
