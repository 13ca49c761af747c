package library

import (
	"errors"
	"fmt"
	"sync"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/openapi"
)

// schema guards the OpenAPI schema that kustomize uses to merge lists. The schema is global to the process, so a build
// that replaces the schema must run alone.
var schema sync.RWMutex

// Task is a kustomization to build.
type Task struct {
	Files     map[string][]byte // the input files that Read found, keyed by slash-separated path
	Dir       string            // the directory of the kustomization
	OwnSchema bool              // some kustomization in the build sets the openapi field
}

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
	options := krusty.MakeDefaultOptions()
	options.Reorder = krusty.ReorderOptionUnspecified // otherwise sortOptions triggers a warning
	// The caller has checked which files a kustomization may use, and Files has no others.
	options.LoadRestrictions = types.LoadRestrictionsNone
	built, err := krusty.MakeKustomizer(options).Run(newFiles(task.Files), "/"+task.Dir)
	if err != nil {
		return nil, err
	}
	for _, r := range built.Resources() {
		text, err := r.MarshalJSON()
		if err != nil {
			return nil, errors.New("an object cannot be written as JSON")
		}
		objects = append(objects, text)
	}
	return objects, nil
}
