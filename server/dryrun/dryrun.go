// Package dryrun serves `kubectl diff` and --dry-run=server: it predicts the effect of a commit that changes or removes
// one manifest. It runs the same loader and planner as a real commit, but on a snapshot, and never writes. Start at
// Runner.Run.
package dryrun

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/mainstay-cluster/mainstay/apiserver/provenance"
	"github.com/mainstay-cluster/mainstay/apiserver/writes"
	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/policy"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const placeholderWarning = "encrypted values are not decrypted: " +
	"one that is shown as modified may be the same as before"

const deferredWarning = "the changes of an upgrade to this object are deferred: " +
	"the result applies once a commit changes it or accepts them"

// Runner serves dry runs.
type Runner struct {
	Minimum *policy.Minimum // the server's policies; may be nil
}

// Run returns what a commit would do to the object of a request.
func (r Runner) Run(ctx context.Context, req writes.DryRunRequest) (writes.DryRunResult, error) {
	var result writes.DryRunResult
	if req.Manifest != nil {
		var err error
		if result, err = r.checkInIsolation(ctx, req); err != nil || len(result.Problems) > 0 {
			return result, err
		}
	}
	if plan.HasOtherCiphertext(result.Encrypted, provenance.EncryptedFields(req.View, req.Kind, req.Key)) {
		result.Warnings = append(result.Warnings, placeholderWarning)
	}
	switch {
	case req.Manifest != nil && req.Kind.Redact != nil:
		// If the real Secrets were loaded too, the loader's timing could confirm a guessed value.
		if !plan.IsEncryptedSecret(result.Object, result.Encrypted) {
			result.Warnings = append(result.Warnings, "the values of a Secret are not compared, so they may differ")
		}
	case !req.MayReadAll:
		result.Warnings = append(result.Warnings,
			"references, quotas, conflicts and the policies in Git were not checked: "+
				"that requires permission to read all resources")
	default:
		problems, warnings, err := r.checkWithCluster(ctx, req)
		result.Problems, result.Warnings = problems, append(result.Warnings, warnings...)
		return result, err
	}
	return result, nil
}

// newLoader returns a Loader for some of the recorded declarations.
func (r Runner) newLoader(view *state.Snapshot) *load.Loader {
	return &load.Loader{Part: true, Minimum: r.Minimum, Recorded: Recorded(view)}
}

// Recorded tells policies which values in a snapshot they must not read.
func Recorded(view *state.Snapshot) policy.RecordedFunc {
	return func(kind object.Kind, key state.Key) []object.EncryptedField {
		return provenance.EncryptedFields(view, kind, key)
	}
}

// checkInIsolation validates the manifest and merges it into the live object.
func (r Runner) checkInIsolation(ctx context.Context, req writes.DryRunRequest) (writes.DryRunResult, error) {
	loader := r.newLoader(req.View)
	deferrals := upgrade.Current(req.View).Deferrals
	set, problems, err := loader.LoadWith(ctx, isolatedTree(req), load.Options{Deferrals: deferrals})
	if err != nil || len(problems) > 0 {
		return writes.DryRunResult{Problems: problems}, err
	}
	desired := gitsync.Desired(set)
	if req.Kind.Custom && len(desired) > 0 {
		desired = desired[1:] // drop the definition, which precedes the custom object
	}
	if len(desired) != 1 || !isRequestedObject(req, desired[0].Kind, state.KeyOf(desired[0].Object)) {
		const text = "the manifest must be one object whose kind, namespace and name match the request URL"
		mismatch := object.Problem{Message: text}
		return writes.DryRunResult{Problems: []object.Problem{mismatch}}, nil
	}
	manifest := set.Objects[len(set.Objects)-1]
	deferral := load.DeferralOf(deferrals, manifest)
	result, err := checkPolicies(ctx, loader.Policies(), req, manifest)
	result.Problems = slices.DeleteFunc(result.Problems, deferral.WaivesCode)
	if err != nil || len(result.Problems) > 0 {
		return result, err
	}
	if !deferral.IsEmpty() {
		result.Warnings = append(result.Warnings, deferredWarning)
	}
	merged := mergeIntoLive(req, desired)
	merged.Warnings = append(result.Warnings, merged.Warnings...)
	return merged, nil
}

// checkPolicies applies the server's policies to the object. It applies those in Git only if the caller may read them.
func checkPolicies(
	ctx context.Context, checker policy.Checker, req writes.DryRunRequest, o load.Object,
) (result writes.DryRunResult, err error) {
	var view state.Reader
	if req.MayReadAll {
		view = req.View
	}
	findings, err := checker.CheckObject(ctx, view, o.Declaration)
	for _, f := range findings {
		p := f.Object.FieldProblem(f.Code, f.Field, "%s", f.Message)
		if f.IsNote {
			p.Line = 0
			result.Warnings = append(result.Warnings, p.Text())
		} else {
			result.Problems = append(result.Problems, p)
		}
	}
	return result, err
}

// mergeIntoLive returns the only desired object as it would be after the commit.
func mergeIntoLive(req writes.DryRunRequest, desired []plan.Desired) writes.DryRunResult {
	if req.Kind.Redact != nil {
		secret := secretWithLiveIdentity(req, desired[0].Object)
		return writes.DryRunResult{Object: secret, Encrypted: desired[0].Encrypted}
	}
	maskRequested(req, desired)
	change, problems := plan.ComputeOne(desired[0], relatedSources(req), gitsync.PlanRules, req.View)
	result := writes.DryRunResult{Object: change.After, Problems: problems, Encrypted: desired[0].Encrypted}
	switch change.Action {
	case plan.Record:
		result.Object = change.Before
	case plan.Replace:
		result.Warnings = []string{fmt.Sprintf("%s %s would be deleted and recreated", req.Kind.Kind, req.Key)}
	}
	if len(change.Immutable) > 0 {
		const text = "a change of the immutable %s needs the trailer %s"
		result.Warnings = []string{fmt.Sprintf(text, strings.Join(change.Immutable, " and "), plan.ReplaceObjects)}
	}
	if result.Object == nil && len(problems) == 0 { // a Job that was deleted after it finished
		result.Object = desired[0].Object
		result.Warnings = []string{fmt.Sprintf("%s %s has finished and would not run again", req.Kind.Kind, req.Key)}
	}
	if req.Kind.Custom {
		result.Object = req.Kind.FromStored(result.Object)
	}
	return result
}

// maskRequested calls plan.MaskEncrypted for the object of a request. The other declarations are the recorded ones.
func maskRequested(req writes.DryRunRequest, desired []plan.Desired) {
	for i := range desired {
		if d := &desired[i]; isRequestedObject(req, d.Kind, state.KeyOf(d.Object)) {
			plan.KeepHidden(d, provenance.EncryptedFields(req.View, req.Kind, req.Key))
			plan.MaskEncrypted(desired[i:i+1], gitsync.PlanRules, req.View)
		}
	}
}

// isolatedTree returns the request's manifest, plus the active CustomResourceDefinition for a custom kind. The caller
// needs no permission to read definitions, because OpenAPI shows their schemas to everybody.
func isolatedTree(req writes.DryRunRequest) load.Tree {
	files := map[string][]byte{fileOf(req.Kind, req.Key): req.Manifest}
	if req.Kind.Custom {
		kind, key := object.KindOf(req.Kind.Definition), state.KeyOf(req.Kind.Definition)
		if source, ok := state.Get[*object.Source](req.View, state.Key{Name: object.SourceName(kind, key.Name)}); ok {
			files[fileOf(kind, key)] = source.Spec.Declared
		}
	}
	return load.Files(files, "")
}

// secretWithLiveIdentity returns a declared Secret with the UID, resourceVersion, generation and creationTimestamp of
// the live Secret. It never looks at the live values.
func secretWithLiveIdentity(req writes.DryRunRequest, declared object.Object) object.Object {
	result := object.ShallowCopy(declared)
	if live, ok := state.GetKind(req.View, req.Kind, req.Key); ok {
		result.SetUID(live.GetUID())
		result.SetResourceVersion(live.GetResourceVersion())
		result.SetGeneration(live.GetGeneration())
		result.SetCreationTimestamp(live.GetCreationTimestamp())
	}
	return result
}

// relatedSources returns the Sources of the other objects that may affect the result, skipping objects that the caller
// may not list.
func relatedSources(req writes.DryRunRequest) (sources []*object.Source) {
	for source := range tables.CommittedSources(req.View, "") {
		if source.Namespace != "" && source.Namespace != req.Key.Namespace {
			continue
		}
		kind, key, ok := plan.DeclaredObject(source)
		if ok && kind.Declarable && kind.Redact == nil && !isRequestedObject(req, kind, key) &&
			req.MayList(kind, key.Namespace) {
			sources = append(sources, source)
		}
	}
	return sources
}

// isRequestedObject reports whether a kind and key, in their stored form, name the object of a request.
func isRequestedObject(req writes.DryRunRequest, kind object.Kind, key state.Key) bool {
	if req.Kind.Custom {
		req.Kind, req.Key.Name = storedCustom(), req.Kind.StoredName(req.Key.Name)
	}
	return kind.GroupKind() == req.Kind.GroupKind() && key == req.Key
}

// checkWithCluster checks the change against everything else that is declared. kubectl sends one manifest at a time. So
// a problem that another manifest in the same commit could fix, such as a missing ConfigMap, is only a warning.
func (r Runner) checkWithCluster(
	ctx context.Context, req writes.DryRunRequest,
) (problems []object.Problem, warnings []string, err error) {
	files, custom, withheld := filesAfter(req)
	loader := r.newLoader(req.View)
	options := load.Options{Deferrals: upgrade.Current(req.View).Deferrals}
	_, problems, err = loader.LoadWith(ctx, load.Files(files, ""), options)
	if err != nil || len(problems) > 0 {
		return problems, nil, err
	}
	maps.Copy(files, custom) // added late: a commit that changes a definition can also change its objects
	desired, fixable, err := loadWhole(ctx, loader, load.Files(files, ""), options, withheld)
	if err != nil {
		return nil, nil, err
	}
	var p plan.Plan
	if len(fixable) == 0 {
		maskRequested(req, desired)
		p, fixable = plan.Compute(desired, gitsync.PlanRules, req.View)
	}
	for _, problem := range fixable {
		problem.Path, problem.Line = "a commit with only this change would be rejected", 0
		warnings = append(warnings, problem.String())
	}
	deletes := func(c plan.Change) bool { return c.Action == plan.Delete }
	if req.Manifest == nil && len(fixable) == 0 && !slices.ContainsFunc(p.Changes, deletes) {
		warnings = append(warnings, fmt.Sprintf("%s %s would be kept, but no longer declared", req.Kind.Kind, req.Key))
	}
	if hold := plan.HoldOf(&p, req.View, ""); hold != nil {
		warnings = append(warnings,
			fmt.Sprintf("the commit would be held unless its message contains %q", hold.Confirm))
	}
	return nil, warnings, nil
}

// filesAfter returns the active declarations with the request's change applied, one per file. The custom objects other
// than the request's are returned separately. So are the declarations that the loader must not see.
func filesAfter(req writes.DryRunRequest) (files, custom map[string][]byte, withheld []*object.Source) {
	files, custom = map[string][]byte{}, map[string][]byte{}
	for source := range tables.CommittedSources(req.View, "") {
		switch kind, key, ok := plan.DeclaredObject(source); {
		case !ok || !kind.Declarable || isRequestedObject(req, kind, key):
		case mustWithhold(kind, source):
			withheld = append(withheld, source)
		case kind.GroupKind() == storedCustom().GroupKind():
			custom[fileOf(kind, key)] = provenance.ManifestOf(source)
		default:
			files[fileOf(kind, key)] = provenance.ManifestOf(source)
		}
	}
	if req.Manifest != nil {
		files[fileOf(req.Kind, req.Key)] = req.Manifest
	}
	if cluster, ok := files[clusterFile]; ok {
		files[clusterFile] = allowPlainSecrets(cluster)
	}
	return files, custom, withheld
}

// allowPlainSecrets removes spec.secrets.requireEncryption from a Cluster's manifest, because Sources hold decrypted
// Secrets. It leaves a malformed manifest to the loader.
func allowPlainSecrets(cluster []byte) []byte {
	var manifest map[string]any
	if utiljson.Unmarshal(cluster, &manifest) != nil {
		return cluster
	}
	unstructured.RemoveNestedField(manifest, "spec", "secrets", "requireEncryption")
	text, _ := json.Marshal(manifest) // it was decoded from JSON
	return text
}

const clusterFile = "mainstay.yaml"

func storedCustom() object.Kind { return object.KindFor[*object.CustomObject]() }

// maxName leaves room for a hash within the 255-byte limit for file names.
const maxName = 180

// fileOf returns the name under which a declaration is loaded. The name appears in problems reported for other objects.
func fileOf(kind object.Kind, key state.Key) string {
	if kind.Singleton {
		return clusterFile
	}
	name := fmt.Sprintf("%s_%s_%s", kind.GroupResource(), key.Namespace, key.Name)
	if len(name) > maxName {
		name = fmt.Sprintf("%.*s_%x", maxName, name, sha256.Sum256([]byte(name)))
	}
	return name + ".json"
}
