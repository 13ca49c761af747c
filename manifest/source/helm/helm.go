// Package helm is the source for Helm charts. It collects a release's files and values, and maps the rendered fields
// back to them. It never imports Helm: package engine renders, in a child process. Start at Source.Unit.
package helm

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/mainstay-cluster/mainstay/internal/object/release"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
)

// Source renders charts in child processes. The zero value is ready to use, and it is safe for concurrent use.
type Source struct {
	maxTime time.Duration // overrides MaxTime in tests
	renders atomic.Int64

	mu   sync.Mutex
	idle []*process // guarded by mu
	// responses has the renderings that cached units still use, by their content's key. Guarded by mu.
	responses map[string]weak.Pointer[job.Response]
}

// Release is a chart with everything that its output depends on.
type Release struct {
	Name, Namespace string
	At              source.Place // where the release is declared
	MadeOf          []string     // the files that declare it; see source.Document.MadeOf
	Chart           Chart
	// ValuesFiles are files of the chart that replace its values.yaml, as in Flux. Later files take precedence.
	ValuesFiles        []string
	IgnoreMissingFiles bool
	// Values are merged like the files of `helm template --values`. Later ones take precedence.
	Values []Values
	// Hidden is set if more values exist, but are encrypted as a whole. It changes with their ciphertext.
	Hidden string

	SkipCRDs, SkipHooks, SkipSchema bool
	KubeVersion                     string   // "" for the version that Mainstay serves
	APIVersions                     []string // in addition to those that Mainstay serves and the commit defines
	// DisabledHooks is the event at which no hook runs, or "".
	DisabledHooks release.Event
	// Triggers describes what else makes an upgrade when it changes, such as post-renderers.
	Triggers string
	Found    []source.Found // what the chart's lookups return
	// Request returns what is needed to fetch a dependency of the chart. It may be nil.
	Request func(remote.Ref) remote.Request
}

// Chart is either an archive or a directory.
type Chart struct {
	Archive    *remote.Content
	Repository *source.Repository
	Path       string // a directory or an archive in Repository
}

// Values is one layer of a release's values. Exactly one of Value, File and Set is used.
type Values struct {
	source.Fragment // its Locate also gives the place of File and Set, for any position

	// File is a values file in the chart, or in Repository if that is set. It may be a SOPS file.
	File       string
	Repository *source.Repository
	Optional   bool // File may be missing

	// Set is the path of one value, as in `helm template --set PATH=TEXT`.
	Set, Text string
	AsString  bool // as in --set-string
	Literal   bool // as in --set-literal
}

// Unit returns the unit that renders a release. It fetches missing dependencies. The error may be source.Problems.
func (s *Source) Unit(ctx context.Context, scope *source.Scope, r Release) (source.Unit, error) {
	if scope.APIVersions != nil {
		defined := scope.APIVersions(cmp.Or(r.Namespace, "default") + "/" + r.Name)
		r.APIVersions = slices.Concat(defined, r.APIVersions)
	}
	u := &unit{source: s, scope: scope, release: r}
	if err := u.findChart(ctx); err != nil {
		return nil, err
	}
	if err := u.findLayers(ctx); err != nil {
		return nil, err
	}
	u.addFound()
	u.setKeys()
	return u, nil
}
