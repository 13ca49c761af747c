package library

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/openapi"
	"sigs.k8s.io/kustomize/kyaml/resid"
)

// schema guards the OpenAPI schema that kustomize uses to merge lists. The schema is global to the process, so a build
// that replaces the schema must run alone.
var schema sync.RWMutex

// Task is a kustomization to build.
type Task struct {
	Files     map[string][]byte // the input files that Read found, keyed by slash-separated path
	Dir       string            // the directory of the kustomization
	OwnSchema bool              // some kustomization in the build sets the openapi field

	// Cost estimates how long kustomize would take to compare all objects with each other. Build returns a SlowError
	// if the comparisons that it cannot avoid exceed Budget.
	Cost, Budget time.Duration
}

// SlowError means that a build was not started, because it would take longer than its budget.
type SlowError struct{ Cost time.Duration }

func (e *SlowError) Error() string { return fmt.Sprintf("the build would take about %s", e.Cost) }

// Build returns the objects of a kustomization, each as JSON, in the order of `kustomize build`. Call it only if Read
// returned no rejections, and after Edit has replaced all addresses.
func Build(task Task) (objects [][]byte, err error) {
	if task.OwnSchema {
		schema.Lock()
		defer schema.Unlock()
		defer openapi.ResetOpenAPI()
	} else {
		schema.RLock()
		defer schema.RUnlock()
	}
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("kustomize cannot build this: %v", reason)
		}
	}()
	build, cost := task.prepare()
	if cost > task.Budget {
		return nil, &SlowError{cost}
	}
	all, err := build()
	for _, o := range all {
		objects = append(objects, o.json)
	}
	return objects, err
}

// minCost is the cost below which dividing a build would take longer than it saves. It is that of about 200 objects.
const minCost = 40 * time.Millisecond

// prepare returns the fastest way to build that is certain to be right, and its cost.
func (t Task) prepare() (build func() ([]built, error), cost time.Duration) {
	f := newFiles(t.Files)
	whole := func() ([]built, error) { return run(f, t.Dir) }
	if t.Cost < minCost {
		return whole, t.Cost
	}
	g, err := newGraph(f, t.Dir)
	if err != nil {
		return whole, t.Cost
	}
	allPairs := len(g.objects) * len(g.objects)
	parts, pairs, err := g.divide(partSize, allPairs)
	if err != nil {
		return whole, t.Cost
	}
	share := float64(pairs) / float64(allPairs)
	return func() ([]built, error) { return g.buildParts(parts, t.Dir) }, time.Duration(share * float64(t.Cost))
}

// built is an object that kustomize has built.
type built struct {
	id   resid.ResId
	json []byte
}

// run runs kustomize on the kustomization in a directory.
func run(f files, dir string) (objects []built, err error) {
	options := krusty.MakeDefaultOptions()
	options.Reorder = krusty.ReorderOptionUnspecified // otherwise sortOptions triggers a warning
	// The caller has checked which files a kustomization may use, and Files has no others.
	options.LoadRestrictions = types.LoadRestrictionsNone
	result, err := krusty.MakeKustomizer(options).Run(f, "/"+dir)
	if err != nil {
		return nil, err
	}
	for _, r := range result.Resources() {
		text, err := r.MarshalJSON()
		if err != nil {
			return nil, errors.New("an object cannot be written as JSON")
		}
		objects = append(objects, built{r.CurId(), text})
	}
	return objects, nil
}
