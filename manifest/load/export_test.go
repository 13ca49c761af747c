package load

import (
	"context"
	"time"

	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/check"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

var Finish = (*Loader).finish

// DecodeFile decodes a file as a whole, without a budget.
func DecodeFile(name string, data []byte) *decode.Manifest {
	return decodeFile(context.Background(), name, data)
}

// DecodeContent is like DecodeFile, but splits a large file.
func DecodeContent(l *Loader, name string, data []byte) *decode.Manifest {
	return l.decodeContent(context.Background(), name, data)
}

// WithRuleTime returns a Loader with another limit on the CPU time of CEL rules.
func WithRuleTime(limit time.Duration) *Loader { return &Loader{ruleTime: limit} }

// WithBudget returns a Loader with another budget.
func WithBudget(budget limits.Budget) *Loader { return &Loader{budget: budget} }

// Resolve returns the resolved objects of a tree, and the checks that Load would run on them.
func (l *Loader) Resolve(ctx context.Context, tree Tree) (manifest.Objects, []check.Check, error) {
	defer l.kustomize.Helm.Close()
	p, err := l.read(ctx, tree, Options{}, nil)
	if err != nil {
		return manifest.Objects{}, nil, err
	}
	t := p.tree()
	stages := l.stagesFor(t)
	resolved, err := stages.resolver.Run(ctx, t)
	if err != nil {
		return manifest.Objects{}, nil, err
	}
	return resolved.Objects, stages.checks, nil
}
