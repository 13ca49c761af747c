package flux_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// absent is a remote.Fetcher that records the requests, and has nothing.
type absent struct {
	mu   sync.Mutex
	refs []remote.Ref
}

func (a *absent) Fetch(_ context.Context, request remote.Request) (remote.Download, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refs = append(a.refs, request.Ref)
	return remote.Download{}, &remote.Error{Code: object.CodeUndeclaredReference, Message: "is absent"}
}

func TestSourcesBecomeRemoteInputs(t *testing.T) {
	fetcher := &absent{}
	scenario{problems: 4, want: []string{"spec.verify: has no effect", "another revision"}, files: files{
		"cluster/all.yaml": fluxSource("HelmRepository", "a", "url: 'https://a.example.com'") +
			helmRelease("a", "chart: {spec: {chart: web, version: 1.x, sourceRef: {kind: HelmRepository, name: a}}}") +
			fluxSource("OCIRepository", "b",
				"url: 'oci://b.example.com/web', ref: {tag: v1}, verify: {provider: cosign}") +
			helmRelease("b", "chartRef: {kind: OCIRepository, name: b}") +
			fluxSource("GitRepository", "c", "url: 'https://c.example.com/c', ref: {branch: b, semver: 2.x}") +
			kustomization("c", "sourceRef: {kind: GitRepository, name: c}, path: cluster") +
			fluxSource("GitRepository", "flux-system/flux-system",
				"url: 'https://d.example.com/d', ref: {branch: prod}") +
			fluxSource("GitRepository", "d", "url: 'https://d.example.com/d', ref: {branch: team}") +
			kustomization("d", "sourceRef: {kind: GitRepository, name: d}") +
			fluxSource("GitRepository", "own", "url: 'https://d.example.com/d.git', ref: {branch: prod}") +
			kustomization("own", "sourceRef: {kind: GitRepository, name: own}, path: apps"),
		"apps/a.yaml": configMap("a", ""),
	}}.check(t, &load.Loader{Fetcher: fetcher})
	slices.SortFunc(fetcher.refs, func(a, b remote.Ref) int { return strings.Compare(a.URL, b.URL) })
	want := []remote.Ref{
		{Type: remote.Chart, URL: "https://a.example.com", Name: "web", Version: "1.x"},
		{Type: remote.Git, URL: "https://c.example.com/c", Version: "2.x"},
		{Type: remote.Git, URL: "https://d.example.com/d", Revision: "team"},
		{Type: remote.Artifact, URL: "oci://b.example.com/web", Revision: "v1"},
	}
	if diff := cmp.Diff(want, slices.Compact(fetcher.refs)); diff != "" {
		t.Error(diff)
	}
}
