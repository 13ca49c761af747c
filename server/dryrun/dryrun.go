// Package dryrun answers `kubectl diff` and --dry-run=server: what would a commit do that changes or removes one
// manifest? It runs the loader and the plan of the live path on a snapshot, and never writes. Start at Run.
package dryrun

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/api"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/load"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// Run returns what a commit would do to the object of a request.
func Run(ctx context.Context, req api.DryRunRequest) (api.DryRunResult, error) {
	var result api.DryRunResult
	if req.Manifest != nil {
		var err error
		if result, err = alone(ctx, req); err != nil || len(result.Problems) > 0 {
			return result, err
		}
	}
	switch {
	case req.Manifest != nil && req.Kind.Redact != nil:
		// Next to the real Secrets, even the time that the loader takes could confirm a guess.
		result.Warnings = append(result.Warnings, "the values of a Secret are not compared, so they may differ")
	case !req.MayReadAll:
		result.Warnings = append(result.Warnings,
			"references, quotas and conflicts with other objects are only checked for those who may read everything")
	default:
		problems, warnings, err := together(ctx, req)
		result.Problems, result.Warnings = problems, append(result.Warnings, warnings...)
		return result, err
	}
	return result, nil
}

// alone validates the manifest and merges it into the live object.
func alone(ctx context.Context, req api.DryRunRequest) (api.DryRunResult, error) {
	loader := load.Loader{Part: true}
	set, problems, err := loader.Load(ctx, load.Files(map[string][]byte{fileOf(req.Kind, req.Key): req.Manifest}, ""))
	if err != nil || len(problems) > 0 {
		return api.DryRunResult{Problems: problems}, err
	}
	desired := gitsync.Desired(set)
	if len(desired) != 1 || desired[0].Kind.GroupKind() != req.Kind.GroupKind() ||
		state.KeyOf(desired[0].Object) != req.Key {
		mismatch := object.Problem{Message: "the manifest must declare exactly the object that the URL names"}
		return api.DryRunResult{Problems: []object.Problem{mismatch}}, nil
	}
	if req.Kind.Redact != nil {
		return api.DryRunResult{Object: uncompared(req, desired[0].Object)}, nil
	}
	change, problems := plan.ComputeOne(desired[0], neighbours(req), gitsync.Rules, req.View)
	result := api.DryRunResult{Object: change.After, Problems: problems}
	switch change.Action {
	case plan.Record:
		result.Object = change.Before
	case plan.Replace:
		result.Warnings = []string{fmt.Sprintf("%s %s would be deleted and created again", req.Kind.Kind, req.Key)}
	}
	if result.Object == nil && len(problems) == 0 { // a Job that was deleted after it finished
		result.Object = desired[0].Object
		result.Warnings = []string{fmt.Sprintf("%s %s has finished and would not run again", req.Kind.Kind, req.Key)}
	}
	return result, nil
}

// uncompared returns a declared Secret under the identity of the live one. It never looks at the live values.
func uncompared(req api.DryRunRequest, declared object.Object) object.Object {
	result := object.Shallow(declared)
	if live, ok := state.GetKind(req.View, req.Kind, req.Key); ok {
		result.SetUID(live.GetUID())
		result.SetResourceVersion(live.GetResourceVersion())
		result.SetGeneration(live.GetGeneration())
		result.SetCreationTimestamp(live.GetCreationTimestamp())
	}
	return result
}

// neighbours returns the Sources of the other objects that may affect the result, as far as the caller may list them.
func neighbours(req api.DryRunRequest) (sources []*object.Source) {
	for source := range state.List[*object.Source](req.View, "") {
		if source.Namespace != "" && source.Namespace != req.Key.Namespace {
			continue
		}
		kind, key, ok := plan.Declares(source)
		if ok && kind.Redact == nil && !isSubject(req, kind, key) && req.MayList(kind, key.Namespace) {
			sources = append(sources, source)
		}
	}
	return sources
}

func isSubject(req api.DryRunRequest, kind object.Kind, key state.Key) bool {
	return kind.GroupKind() == req.Kind.GroupKind() && key == req.Key
}

// together checks the change against everything else that is declared. kubectl sends one manifest at a time, so what
// another manifest of the same commit could solve, such as a missing ConfigMap, is only a warning.
func together(ctx context.Context, req api.DryRunRequest) (problems []object.Problem, warnings []string, err error) {
	tree, err := treeAfter(req)
	if err != nil {
		return nil, nil, err
	}
	loader := load.Loader{Part: true}
	if _, problems, err = loader.Load(ctx, tree); err != nil || len(problems) > 0 {
		return problems, nil, err
	}
	loader.Part = false
	set, solvable, err := loader.Load(ctx, tree)
	if err != nil {
		return nil, nil, err
	}
	var p plan.Plan
	if len(solvable) == 0 {
		p, solvable = plan.Compute(gitsync.Desired(set), gitsync.Rules, req.View)
	}
	for _, problem := range solvable {
		problem.Path, problem.Line = "a commit with only this change would be rejected", 0
		warnings = append(warnings, problem.String())
	}
	deletes := func(c plan.Change) bool { return c.Action == plan.Delete }
	if req.Manifest == nil && len(solvable) == 0 && !slices.ContainsFunc(p.Changes, deletes) {
		warnings = append(warnings, fmt.Sprintf("%s %s would stay, but no longer be declared", req.Kind.Kind, req.Key))
	}
	if hold := plan.HoldOf(&p, req.View, ""); hold != nil {
		warnings = append(warnings, fmt.Sprintf("the commit would be held unless its message says %q", hold.Confirm))
	}
	return nil, warnings, nil
}

// treeAfter returns the declarations in force with the request's change, one in each file.
func treeAfter(req api.DryRunRequest) (load.Tree, error) {
	files := map[string][]byte{}
	for source := range state.List[*object.Source](req.View, "") {
		kind, key, ok := plan.Declares(source)
		if !ok || isSubject(req, kind, key) {
			continue
		}
		manifest, err := manifestOf(kind, source)
		if err != nil {
			return nil, fmt.Errorf("read the declaration of %s: %w", key, err)
		}
		files[fileOf(kind, key)] = manifest
	}
	if req.Manifest != nil {
		files[fileOf(req.Kind, req.Key)] = req.Manifest
	}
	return load.Files(files, ""), nil
}

// manifestOf returns the manifest that a Source records. Custom objects are recorded in their stored form.
func manifestOf(kind object.Kind, source *object.Source) ([]byte, error) {
	stored, isCustom := kind.New().(*object.CustomObject)
	if !isCustom {
		return source.Spec.Declared, nil
	}
	if err := json.Unmarshal(source.Spec.Declared, stored); err != nil {
		return nil, err
	}
	return json.Marshal(stored.Unwrap())
}

// fileOf returns the name under which a declaration is loaded. Problems with other objects mention it.
func fileOf(kind object.Kind, key state.Key) string {
	if kind.Singleton {
		return "mainstay.yaml"
	}
	return fmt.Sprintf("%s_%s_%s.json", kind.GroupResource(), key.Namespace, key.Name)
}
