// Package dryrun answers `kubectl diff` and --dry-run=server: what would a commit do that changes or removes one
// manifest? It runs the loader and the plan of the live path on a snapshot, and never writes. Start at Run.
package dryrun

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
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
	set, problems, err := loader.Load(ctx, treeAlone(req))
	if err != nil || len(problems) > 0 {
		return api.DryRunResult{Problems: problems}, err
	}
	desired := gitsync.Desired(set)
	if req.Kind.Custom && len(desired) > 0 {
		desired = desired[1:] // without the definition: custom kinds come last
	}
	if len(desired) != 1 || !isSubject(req, desired[0].Kind, state.KeyOf(desired[0].Object)) {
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
	if req.Kind.Custom {
		result.Object = req.Kind.Present(result.Object)
	}
	return result, nil
}

// treeAlone returns the request's manifest, and the definition in force if its kind is a custom one. That needs no
// right to read definitions, because OpenAPI shows their schemas to everybody.
func treeAlone(req api.DryRunRequest) load.Tree {
	files := map[string][]byte{fileOf(req.Kind, req.Key): req.Manifest}
	if req.Kind.Custom {
		kind, key := object.KindOf(req.Kind.Definition), state.KeyOf(req.Kind.Definition)
		if source, ok := state.Get[*object.Source](req.View, state.Key{Name: object.SourceName(kind, key.Name)}); ok {
			files[fileOf(kind, key)] = source.Spec.Declared
		}
	}
	return load.Files(files, "")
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

// isSubject reports whether a kind and key, as the store has them, name the object of a request.
func isSubject(req api.DryRunRequest, kind object.Kind, key state.Key) bool {
	if req.Kind.Custom {
		req.Kind, req.Key.Name = storedCustom(), req.Kind.StoredName(req.Key.Name)
	}
	return kind.GroupKind() == req.Kind.GroupKind() && key == req.Key
}

// together checks the change against everything else that is declared. kubectl sends one manifest at a time, so what
// another manifest of the same commit could solve, such as a missing ConfigMap, is only a warning.
func together(ctx context.Context, req api.DryRunRequest) (problems []object.Problem, warnings []string, err error) {
	files, custom := filesAfter(req)
	loader := load.Loader{Part: true}
	if _, problems, err = loader.Load(ctx, load.Files(files, "")); err != nil || len(problems) > 0 {
		return problems, nil, err
	}
	loader.Part = false
	maps.Copy(files, custom) // only now, because the commit that changes a definition can also change its objects
	set, solvable, err := loader.Load(ctx, load.Files(files, ""))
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

// filesAfter returns the declarations in force with the request's change, one in each file. The custom objects other
// than the request's are returned separately.
func filesAfter(req api.DryRunRequest) (files, custom map[string][]byte) {
	files, custom = map[string][]byte{}, map[string][]byte{}
	for source := range state.List[*object.Source](req.View, "") {
		switch kind, key, ok := plan.Declares(source); {
		case !ok || isSubject(req, kind, key):
		case kind.GroupKind() == storedCustom().GroupKind():
			custom[fileOf(kind, key)] = api.ManifestOf(source)
		default:
			files[fileOf(kind, key)] = api.ManifestOf(source)
		}
	}
	if req.Manifest != nil {
		files[fileOf(req.Kind, req.Key)] = req.Manifest
	}
	return files, custom
}

func storedCustom() object.Kind { return object.KindFor[*object.CustomObject]() }

// maxName leaves room for a hash within the 255 bytes that the name of a file may have.
const maxName = 180

// fileOf returns the name under which a declaration is loaded. Problems with other objects mention it.
func fileOf(kind object.Kind, key state.Key) string {
	if kind.Singleton {
		return "mainstay.yaml"
	}
	name := fmt.Sprintf("%s_%s_%s", kind.GroupResource(), key.Namespace, key.Name)
	if len(name) > maxName {
		name = fmt.Sprintf("%.*s_%x", maxName, name, sha256.Sum256([]byte(name)))
	}
	return name + ".json"
}
