// Package resolve turns the decoded files of a tree into the objects that are deployed. It is the only stage that adds,
// replaces or removes objects because of others. Start at Run.
package resolve

import (
	"context"
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/celrules"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/inventory"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// Addon is what a foreign tool does with the objects of a tree. Each function may be nil.
type Addon struct {
	// Convert replaces custom resources in c.All with the objects that they stand for.
	Convert func(ctx context.Context, c *manifest.Compilation) error
	// Decline turns the objects in c.All that Mainstay must not act on into custom resources. c.Defined is set.
	Decline func(c *manifest.Compilation)
	// Imply adds the objects and Secrets that follow from the tool's objects. All indexes are set.
	Imply func(c *manifest.Compilation)
}

// Result is a resolved tree.
type Result struct {
	*manifest.Compilation
	Inventories []inventory.Declared // one for each application
	// Certain are the problems within files. The decoder has already allowed for placeholders.
	Certain  []object.Problem
	Rejected []Rejected
	Omitted  []Omitted
	// Written holds the deployed objects before the addons convert any, and Declared before they decline any.
	Written, Declared []decode.Located
}

// Resolver resolves trees.
type Resolver struct {
	Addons []Addon
	Rules  *celrules.Process // evaluates CEL rules; Run closes it
	// KeepsStages asks for Result.Written and Result.Declared.
	KeepsStages bool
}

// Run resolves a tree. An error means that this was not possible, so nothing is known.
func (r Resolver) Run(ctx context.Context, t manifest.Decoded) (*Result, error) {
	in, skipper := collectDeployed(t)
	c := &manifest.Compilation{}
	c.All, c.Unparsed = in.objects, in.unparsed
	c.Problems, c.SkippedOwner = in.problems, skipper.ownerOf
	resolveHooks(c, t, in.hooks)
	markPrivateGateways(c, skipper.omitted)
	if err := resolveBuilds(ctx, c, t); err != nil {
		return nil, err
	}
	repeatSyncHooks(c.All)
	if unused := applyRestarts(c.All); !t.Partial && len(c.Problems) == 0 {
		c.Note(unused...)
	}
	result := &Result{Compilation: c, Rejected: in.rejected, Omitted: skipper.omitted}
	result.Written = r.snapshot(c)
	if err := r.convert(ctx, c); err != nil {
		return nil, err
	}
	result.Certain = slices.Clone(c.Problems)
	supplyDefinitions(c)
	c.All = supplyIngressClasses(supplyNamespaces(t, c.All, skipper.cluster), skipper.cluster)
	result.Declared = r.snapshot(c)
	if err := r.resolveCustom(ctx, c, t); err != nil {
		return nil, err
	}
	c.Reject(skipper.problems...)
	if len(c.All)+len(c.Problems)+len(c.Notes) == 0 {
		c.Reject(noObjects(t.Prefix, len(t.Listing.Files)))
	}
	index(c)
	for _, a := range r.Addons {
		if a.Imply != nil {
			a.Imply(c)
		}
	}
	c.Note(withoutRepeats(append(unitNotes(t.Rendered), skipper.componentNotes()...))...)
	c.Note(skipper.ruleNotes(t.Partial)...)
	result.Inventories = inventory.Build(c, t)
	return result, nil
}

func (r Resolver) snapshot(c *manifest.Compilation) []decode.Located {
	if !r.KeepsStages {
		return nil
	}
	return slices.Clone(c.All)
}

func (r Resolver) convert(ctx context.Context, c *manifest.Compilation) error {
	for _, a := range r.Addons {
		if a.Convert == nil {
			continue
		}
		if err := a.Convert(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

// resolveCustom moves the custom resources from c.All to c.Custom, and checks them against their definitions.
func (r Resolver) resolveCustom(ctx context.Context, c *manifest.Compilation, t manifest.Decoded) (err error) {
	isIncomplete := t.Listing.Incomplete || t.Partial
	custom := decode.CustomResolver{
		Partial:  isIncomplete && len(c.Problems) == 0,
		Unparsed: &c.Unparsed,
		Rules:    r.Rules,
	}
	for _, a := range r.Addons {
		if a.Decline != nil {
			a.Decline(c)
		}
	}
	c.All, err = custom.Resolve(ctx, c.All)
	c.Custom = custom.Objects
	c.Reject(custom.Problems...)
	c.Note(custom.Notes...)
	return err
}

// noObjects returns the problem of a tree without objects: a wrong --path must not delete everything.
func noObjects(prefix string, files int) object.Problem {
	const text = "0 objects found under %s (%d files ending in .yaml, .yml or .json): " +
		"check the path; if nothing is meant to run, add a %s that declares a Cluster"
	dir := filetree.OrDot(prefix)
	message := fmt.Sprintf(text, dir, files, source.ClusterFile)
	return object.Problem{Code: object.CodeNoObjects, Path: dir, Message: message}
}
