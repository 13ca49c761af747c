// Package skip decides what is left out of a tree: components that Mainstay has built in, and what mainstay.yaml lists.
package skip

import (
	"github.com/mainstay-cluster/mainstay/gitsync/load/source"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Application returns the note that says why an application is left out, or nil if it is deployed.
func Application(app *source.Application, cluster object.ClusterSpec) *object.Problem { return nil }

// Base returns the note that says why a remote base of a kustomization is left out, or nil if it is fetched.
func Base(url string, at source.Place, cluster object.ClusterSpec) *object.Problem { return nil }
