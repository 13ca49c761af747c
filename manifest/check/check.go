// Package check checks the objects of a tree against each other. Problems, such as a reference to an undeclared Secret,
// reject the tree; notes warn about things that will not work as the manifests suggest. It reads no files and is
// independent of the source type. Start at Run.
package check

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/celrules"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/policy"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Tree is the decoded content of one tree.
type Tree struct {
	Prefix  string // the tree's path in its repository; see filetree.Tree
	Listing *source.Listing
	// Files holds a manifest for each of Listing.Files. Once limits.TreeBytes is exceeded, the remaining entries are
	// nil.
	Files    []*decode.Manifest
	Rendered []Rendered // a manifest for each unit
	// Applications are all applications of the tree, including skipped ones, sorted by ID.
	Applications []*source.Application
	// Partial is set if the tree holds only some of the repository's files. References to undeclared objects are then
	// not reported.
	Partial  bool
	Survey   bool              // Run sets Result.Survey
	Rules    *celrules.Process // evaluates CEL rules; Run closes it
	Unseal   Unseal            // if nil, SealedSecrets get placeholders
	Policies policy.Checker
	UIHost   string // the host name that is reserved for the web UI, or ""
	// Waive reports whether a problem is ignored. It may be nil.
	Waive func(object.Problem) bool
}

// Rendered is the manifest of a unit, or the problems that keep an application from having one.
type Rendered struct {
	*decode.Manifest
	Application *source.Application   // nil for a kustomization below --path
	Charts      []*source.Application // the helmCharts of a kustomization below --path
}

// Manifests returns the manifests of all files and units. Some may be nil; see Files.
func (t Tree) Manifests() []*decode.Manifest {
	all := slices.Clone(t.Files)
	for _, r := range t.Rendered {
		all = append(all, r.Manifest)
	}
	return all
}

// Result is what Run has found.
type Result struct {
	Objects  []decode.Located // all declared objects, in no particular order
	Problems []object.Problem // problems within and across files, sorted by position
	Notes    []object.Problem
	// Doubtful holds the problems and notes that placeholders may have caused. They are not in the other lists.
	Doubtful    []object.Problem
	Inventories []Inventory // one for each application
	Survey      *Survey

	rejected []rejectedObject
}

// Run resolves hooks and custom resources, and runs all checks that need more than one object. An error means that the
// tree could not be checked.
func Run(ctx context.Context, t Tree) (Result, error) {
	in, skipper := t.collectDeployed()
	incomplete := t.Listing.Incomplete || t.Partial
	all, skipped := t.resolveHooks(in.objects, in.hooks, &in.unparsed)
	survey := &Survey{Omitted: skipper.omitted}
	if t.Survey {
		survey.Unopened = unopened(all)
	}
	all, err := t.resolveSealed(ctx, all, in)
	if err != nil {
		return Result{}, err
	}
	all = supplyIngressClasses(t.supplyNamespaces(supplyDefinitions(all), skipper.cluster), skipper.cluster)
	if t.Survey {
		survey.Objects = slices.Clone(all)
	}
	verticalProblems, verticalNotes := checkVerticalAutoscalers(all, &in.unparsed)
	custom := decode.CustomResolver{
		Partial:  incomplete && len(in.problems) == 0,
		Unparsed: &in.unparsed,
		Rules:    t.Rules,
	}
	all, err = custom.Resolve(ctx, all)
	if err != nil {
		return Result{}, err
	}
	withCustom := append(all, custom.Objects...)
	c := checkAll(all)
	c.checkCount(withCustom)
	c.checkUIHost(all, t.UIHost)
	external := c.checkExternal(all, &in.unparsed)
	all, certificates := c.checkManagedCertificates(all, &in.unparsed)
	withCustom = slices.Concat(all, custom.Objects)
	c.apps = t.applicationsOf(all)
	dependencyNotes := c.checkDependencies(t, &in.unparsed)
	c.checkMissing(all, &in.unparsed)
	c.checkBackups(all, &in.unparsed)
	c.checkSharedVolumes(all)
	middlewares := c.checkMiddlewares(all, &in.unparsed)
	blockers, blocked := c.blockStoredRoutes(all, custom.Objects)
	withCustom = append(withCustom, blockers...)
	if t.Policies.Recorded == nil { // recorded declarations do not name their releases
		c.checkHookPhases(all)
	}
	c.checkCustom(custom.Objects, &in.unparsed)
	c.checkTenants(withCustom, &in.unparsed)
	plainSecrets := c.checkEncryption(all)
	problems := slices.Concat(in.problems, skipper.problems, custom.Problems, verticalProblems, c.problems)
	if len(all)+len(problems)+len(custom.Notes)+len(skipped) == 0 {
		problems = append(problems, noObjects(t.Prefix, len(t.Listing.Files)))
	}
	notes := slices.Concat(
		c.notes(all, custom.Objects),
		remarkNotes(withCustom),
		custom.Notes,
		verticalNotes,
		external,
		certificates,
		middlewares,
		blocked,
		skipped,
		withoutRepeats(append(findingNotes(t.Rendered), skipper.componentNotes()...)),
		skipper.ruleNotes(t.Partial),
		plainSecrets,
		dependencyNotes,
	)
	result := Result{Objects: withCustom, Problems: sortProblems(problems), Notes: notes, rejected: in.rejected}
	result.Inventories = c.apps.inventories()
	result.setAside(in.problems) // the decoder has already allowed for placeholders
	if result, err = t.applyPolicies(ctx, result); err == nil && t.Survey {
		result.Survey = survey
		t.judge(survey, in.rejected, result.Problems)
	}
	return result, err
}

// content is the combined content of a tree's manifests.
type content struct {
	objects, hooks []decode.Located
	problems       []object.Problem
	unparsed       decode.Unparsed
	rejected       []rejectedObject
}

// collectDeployed is like collect, but omits copies, skipped objects and waived problems.
func (t Tree) collectDeployed() (*content, *skipper) {
	in := t.collect()
	in.objects = withoutCopies(withDeclaredNamespaces(in.objects))
	skipper := t.skipObjects(in)
	in.problems = t.withoutWaived(in.problems)
	return in, skipper
}

func (t Tree) collect() *content {
	in := &content{problems: slices.Clone(t.Listing.Problems)}
	in.unparsed.All = t.Listing.Incomplete || t.Partial
	count := 0
	for _, m := range t.Manifests() {
		if m != nil {
			count += m.Count()
		}
	}
	in.objects = make([]decode.Located, 0, count)
	for i, m := range t.Files {
		if m != nil { // otherwise the tree is too large, and an earlier manifest reports that
			name := t.Listing.Files[i].Path
			in.add(Rendered{Manifest: m}, path.Join(t.Prefix, name), name)
		}
	}
	for _, m := range t.Rendered {
		in.add(m, "", "")
	}
	return in
}

// add adds a manifest. path and treePath are passed to Manifest.Locate. Both are "" for a rendered unit, because its
// positions already identify their files.
func (in *content) add(m Rendered, path, treePath string) {
	in.unparsed.Merge(m.Unparsed)
	for _, p := range m.Problems {
		p.Path = cmp.Or(path, p.Path)
		in.problems = append(in.problems, p)
	}
	for _, r := range m.Rejected {
		at := source.Place{Path: cmp.Or(path, m.Problems[0].Path), Position: yamltree.Start()}
		in.rejected = append(in.rejected, rejectedObject{r, m.Application, at})
	}
	at := decode.Located{Path: path, TreePath: treePath, Application: m.Application}
	in.objects = m.Locate(in.objects, at)
	in.hooks = m.LocateHooks(in.hooks, at)
}

// notes returns notes on objects that will not behave as their manifests suggest.
func (c *checker) notes(all, custom []decode.Located) []object.Problem {
	clients := c.apiClients(all)
	operators := operatorNotes(custom, clients) // must run before writeNotes, which skips clients with a note
	return slices.Concat(
		c.storageNotes(all),
		dataSourceNotes(all),
		c.backupStopNotes(all),
		c.loadBalancerNotes(all),
		c.publishedPortNotes(all),
		sharedRuleNotes(all),
		c.ingressNotes(all),
		c.gatewayNotes(all),
		autoscalerNotes(all),
		tokenNotes(all),
		c.endpointsNotes(all),
		ruleNotes(all),
		c.bindingNotes(all),
		c.subPathNotes(all),
		operators,
		monitorNotes(custom),
		writeNotes(clients),
		toolNotes(all),
	)
}

// noObjects returns the problem of a tree without objects: a wrong --path must not delete everything.
func noObjects(prefix string, files int) object.Problem {
	const text = "0 objects found under %s (%d files ending in .yaml, .yml or .json): " +
		"check the path; if nothing is meant to run, add a %s that declares a Cluster"
	dir := filetree.OrDot(prefix)
	message := fmt.Sprintf(text, dir, files, source.ClusterFile)
	return object.Problem{Code: object.CodeNoObjects, Path: dir, Message: message}
}

// sortProblems sorts problems by position and removes duplicates.
func sortProblems(list []object.Problem) []object.Problem {
	slices.SortStableFunc(list, func(a, b object.Problem) int {
		return cmp.Or(
			cmp.Compare(a.Path, b.Path),
			cmp.Compare(a.Line, b.Line),
			cmp.Compare(a.Column, b.Column),
			cmp.Compare(a.Object, b.Object),
			cmp.Compare(a.Field, b.Field),
			cmp.Compare(a.Message, b.Message),
		)
	})
	return slices.Compact(list)
}
