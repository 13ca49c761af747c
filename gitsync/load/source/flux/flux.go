// Package flux expands the objects of Flux into applications. Start at Source.Expand.
package flux

import (
	"context"

	"github.com/mainstay-cluster/mainstay/gitsync/load/source"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source/helm"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source/kustomize"
)

// Source implements source.Expander.
type Source struct {
	Kustomize *kustomize.Source
	Helm      *helm.Source
}

// Expands implements source.Expander.
func (s Source) Expands(group, kind string) bool { return false }

// Expand implements source.Expander.
func (s Source) Expand(ctx context.Context, scope *source.Scope, o *source.Object) ([]*source.Application, error) {
	return nil, nil
}
