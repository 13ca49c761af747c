package gitsync

import (
	"context"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/keyscan"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxExposedKeys keeps the Cluster small.
const maxExposedKeys = 20

// scanForKeys records the private keys in a head, even in one that was rejected. It runs after the activation, which
// need not wait for it. The error is that of the store.
func (f *follower) scanForKeys(ctx context.Context, tip head) error {
	view := f.store.View()
	if tip.hash == f.scannedHead || tables.Level(view) < object.SafeguardsLevel || f.mayBeUntrusted(view, tip) {
		return nil
	}
	found, err := f.scanHead(ctx, tip)
	if err != nil {
		f.log.Debug("search the repository for private keys", "commit", shortHash(tip.hash), "err", err)
		f.scannedHead = tip.hash
		return nil
	}
	exposed := slices.Clone(tables.Cluster(view).Status.ExposedKeys)
	if f.isActive(tip) {
		exposed = withoutRotated(exposed, found)
	}
	exposed = withExposed(exposed, found, tip)
	if !slices.Equal(exposed, tables.Cluster(view).Status.ExposedKeys) {
		err = f.updateStatus(ctx, func(status *object.ClusterStatus) { status.ExposedKeys = exposed })
	}
	if err == nil {
		f.scannedHead = tip.hash
	}
	return err
}

func (f *follower) scanHead(ctx context.Context, tip head) (keyscan.Result, error) {
	objects, err := f.repository.objects(ctx, tip, cacheOnly)
	if err != nil {
		return keyscan.Result{}, err
	}
	tree, err := load.Git(objects, tip.hash, "")
	if err != nil {
		return keyscan.Result{}, err
	}
	return f.keyScanner.Scan(ctx, tree)
}

// withoutRotated drops the keys that are no longer in use. Deleting the file is not enough: Git's history has it.
func withoutRotated(exposed []object.ExposedKey, found keyscan.Result) []object.ExposedKey {
	isRotated := func(key object.ExposedKey) bool { return !slices.Contains(found.Recipients, key.Recipient) }
	return slices.DeleteFunc(exposed, isRotated)
}

func withExposed(exposed []object.ExposedKey, found keyscan.Result, tip head) []object.ExposedKey {
	for _, key := range found.Exposed {
		isSame := func(known object.ExposedKey) bool { return known.Recipient == key.Recipient }
		if !slices.ContainsFunc(exposed, isSame) && len(exposed) < maxExposedKeys {
			exposed = append(exposed, object.ExposedKey{Recipient: key.Recipient, Commit: tip.hash.String()})
		}
	}
	return exposed
}
