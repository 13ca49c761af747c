// Package convert turns a Compose project into Kubernetes objects. Start at Convert.
package convert

import (
	"context"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// Result is what a project becomes.
type Result struct {
	Objects   []*Object
	Problems  []object.Problem
	Notes     []source.Note
	Keys      composeview.Keys
	Exports   Exports
	Resources []Resource
}

// Object is a generated object, with the keys that it comes from.
type Object struct {
	Value any // marshals to a manifest, with apiVersion and kind
	// Origins has the key for a field path, as yamltree.Value.Lookup takes it. A field that is missing has the key of
	// its closest ancestor. The path of the whole object is "".
	Origins map[string]project.Key
	// These are set for an ImageBuild; see source.Document.
	BuildProblems []object.Problem
	MayBePulled   bool
}

// converter is the state of one call of Convert. Each step has a type of its own for its work.
type converter struct {
	*report
	*output
	all     serviceList
	cluster object.ClusterSpec
	imports Imports
	exports Exports

	webPorts []webPort // set for a preview
}

// Convert returns the objects of a project. An error means that the repository could not be read.
func Convert(ctx context.Context, p *project.Project, cluster object.ClusterSpec, imports Imports) (Result, error) {
	c := &converter{report: &report{project: p}, output: newOutput(p), cluster: cluster, imports: imports}
	c.ranges = newTrustedRanges(p, cluster)
	c.exports.namespace = c.namespace.Name
	traefik, err := skipTraefik(ctx, c.report, cluster, imports)
	if err != nil {
		return Result{}, err
	}
	c.confinePreview()
	c.confineFollowed()
	c.listServices()
	if err := c.addMounts(ctx); err != nil {
		return Result{}, err
	}
	c.addPlacement()
	c.addNetworks()
	c.addRoutes(traefik)
	c.addWorkloads()
	c.noteWhatCannotWork()
	c.noteTrustedRanges()
	c.notePublishedDatabases()
	c.checkKeys()
	c.limitPreviewVolumes()
	return Result{
		Objects:   c.objects,
		Problems:  c.problems,
		Notes:     c.notes,
		Keys:      c.keptKeys(),
		Exports:   c.exports,
		Resources: c.resources,
	}, nil
}
