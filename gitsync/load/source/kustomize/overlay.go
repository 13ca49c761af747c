package kustomize

import (
	"context"

	"github.com/mainstay-cluster/mainstay/gitsync/load/source"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Overlay is a kustomization that no file holds, such as the one that a Flux Kustomization stands for.
type Overlay struct {
	At source.Place // where it is declared
	// Repository and Dir are the directory that it applies to. Paths in Fields are relative to Dir. Repository is nil
	// if it applies to Input.
	Repository *source.Repository
	Dir        string
	// Fields holds fields of a kustomization: namespace, patches, images, components and so on. If Dir has a
	// kustomization, they are edited into it, as Flux and Argo CD do: lists are appended to, images and replicas are
	// replaced by name, and other fields are replaced. Its Value may be nil.
	Fields source.Fragment
	// Resources are the files and directories below Dir to build if Dir has no kustomization, as paths in Repository.
	Resources []string
	// Input is a unit whose output is the only resource, as for a chart's post-renderer.
	Input source.Unit
}

// Overlay returns the unit that builds an overlay. Like Flux, and unlike `kustomize build`, it lets a kustomization use
// any file of its repository. The error may be source.Problems.
func (s *Source) Overlay(ctx context.Context, scope *source.Scope, overlay Overlay) (source.Unit, error) {
	return nil, source.Problems{overlay.At.Problem(object.CodeUnsupportedKind, "overlays are not built")}
}
