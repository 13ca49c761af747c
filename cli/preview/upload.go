package preview

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
)

// requestPlan validates the manifests and has the server plan them. Validation is local because the server receives
// only names and contents, and so cannot see ignored files, for example.
func requestPlan(ctx context.Context, c *client.Client, input planInput, target *planTarget) (*effect.Report, error) {
	input = input.withIntent(ctx, target).withConfirmation(target)
	input.fetcher.Pins, input.fetcher.Verify = target.unlockedInputs(), true
	loader := load.Loader{Fetcher: input.fetcher, OwnURLs: []string{target.cluster.Status.Repo}}
	accepted := upgrade.Accepted(input.newMessage(target))
	deferrals, notes := upgrade.Accept(upgrade.Of(target.active()).Deferrals, accepted)
	options := load.Options{Branch: target.cluster.Status.Branch, Deferrals: deferrals}
	set, problems, err := loader.LoadWith(ctx, input.tree, options)
	set.Notes = append(notes, set.Notes...)
	if err == nil && len(problems) == 0 {
		problems, err = clusterkey.CheckTree(ctx, input.tree, &target.cluster, input.message())
	}
	if err == nil && len(problems) == 0 {
		problems = unusableChecks(set.Objects, target.cluster.Status.Repo, input.newMessage(target))
	}
	report := &effect.Report{Problems: remote.OnePerHost(problems)}
	if err == nil && len(problems) == 0 {
		input = input.withPushedTrailers(ctx, target, set.Objects)
		report, err = upload(ctx, c, input, target, &set)
	}
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(report.Problems, isUnavailable) { // the other problems may only follow from these
		report.Problems = slices.DeleteFunc(report.Problems, func(p object.Problem) bool { return !isUnavailable(p) })
	}
	set.Notes = withoutRejected(set.Notes, report.Problems)
	isKnown := func(note object.Problem) bool { return slices.Contains(set.Notes, note) }
	report.Notes = append(slices.DeleteFunc(report.Notes, isKnown), set.Notes...) // the server has policies of its own
	report.Notes = append(worktree.ExposedKeys(ctx, input.tree, input.root), report.Notes...)
	input.applyTrailers(ctx, report, target, set.Objects)
	if input.isCommit {
		report.Commit = input.head.Hash.String()
	}
	return report, nil
}

// withoutRejected removes the notes that something has no effect, if the cluster rejects it instead.
func withoutRejected(notes, problems []object.Problem) []object.Problem {
	return slices.DeleteFunc(notes, func(note object.Problem) bool {
		isAtSameLine := func(p object.Problem) bool { return p.Path == note.Path && p.Line == note.Line }
		return note.Code == object.CodeNoEffect && slices.ContainsFunc(problems, isAtSameLine)
	})
}

func isUnavailable(p object.Problem) bool { return p.Code == object.CodeUnavailable }

// planPath is the API path for computing plans.
const planPath = "/mainstay/v1/plan"

// planRequest is the client's side of apiserver.PlanRequest.
type planRequest struct {
	Path      string              `json:"path,omitempty"`
	Files     map[string][]byte   `json:"files"`
	Below     string              `json:"below,omitempty"`
	Sources   map[string][]byte   `json:"sources,omitempty"`
	Contexts  load.Contexts       `json:"contexts,omitempty"`
	Deletes   []string            `json:"deletes,omitempty"`
	Unrelated string              `json:"unrelated,omitempty"`
	Secrets   map[string][]string `json:"changedSecrets,omitempty"`
	Transfers []string            `json:"transfers,omitempty"`
	Accepted  []string            `json:"acceptUpgrade,omitempty"`
	Intent    plan.Intent         `json:"intent,omitzero"`
	filetree.Modes
}

// upload sends a valid tree to the server, and returns its plan.
func upload(
	ctx context.Context, c *client.Client, input planInput, target *planTarget, set *load.Set,
) (*effect.Report, error) {
	files, err := collectInputs(ctx, set.Tree)
	if err != nil {
		return nil, err
	}
	whole, subdir := set.Tree.Whole()
	sources, err := readEntries(ctx, whole, set.Sources)
	if err != nil {
		return nil, err
	}
	if err := addInputs(ctx, files, sources, set.Inputs, input.fetcher.Pins); err != nil {
		return nil, err
	}
	secrets, message := compareSecrets(ctx, input, target, set.Objects), input.newMessage(target)
	body := planRequest{
		Path:      input.tree.Prefix(),
		Files:     files,
		Below:     subdir,
		Sources:   sources,
		Contexts:  set.Contexts,
		Deletes:   plan.DeletedVolumes(message),
		Unrelated: input.unrelated,
		Secrets:   secrets.keys,
		Transfers: plan.TransferTrailers(message),
		Accepted:  upgrade.Accepted(message),
		Intent:    input.reading.Intent,
		Modes:     filetree.ModesOf(set.Sources),
	}
	body.Intent.RevertsActive = body.Intent.RevertsActive && input.isCommitted(ctx, target, set.Objects)
	report := &effect.Report{}
	if err := c.Get(ctx, client.Request{Method: http.MethodPost, Path: planPath, Body: body}, report); err != nil {
		return nil, err
	}
	secrets.addTo(report)
	report.AddFiles(func(key state.Key) []string { return changedBuildFiles(ctx, c, input, target, set.Build(key)) })
	return report, nil
}

// collectInputs returns the files that a server needs for a plan, keyed by their path in the tree. The files that
// kustomizations use are sent separately.
func collectInputs(ctx context.Context, tree load.Tree) (map[string][]byte, error) {
	inputs, err := load.Inputs(ctx, tree)
	if err != nil {
		return nil, fmt.Errorf("collect the manifests: %w", err)
	}
	return readEntries(ctx, tree, inputs)
}

// readEntries returns the contents of files by their paths.
func readEntries(ctx context.Context, tree load.Tree, entries []load.Entry) (files map[string][]byte, err error) {
	files = make(map[string][]byte, len(entries))
	for _, e := range entries {
		if files[e.Path], err = tree.Read(ctx, e, load.MaxFileBytes); err != nil {
			return nil, fmt.Errorf("read %s: %w", e.Path, err)
		}
	}
	return files, nil
}

// addInputs adds a lock of a tree's inputs to the files of a plan. It omits what the server has and may show to
// anybody. It also omits unlocked inputs that exceed the limit of an upload, which the server may be able to fetch.
func addInputs(ctx context.Context, files, sources map[string][]byte, inputs []remote.Input, stored remote.Pins) error {
	room := limits.TreeBytes
	for _, data := range slices.Concat(slices.Collect(maps.Values(files)), slices.Collect(maps.Values(sources))) {
		room -= len(data)
	}
	var lock remote.Lock
	for _, in := range inputs {
		isPublic := func(pin object.RemoteInput) bool {
			return pin.Key == in.Key && len(pin.Secrets) == 0 && (!in.Locked || pin.Digest == in.RemoteInput.Digest)
		}
		if in.IsSubmodule() || slices.ContainsFunc(stored, isPublic) { // a submodule's files are sent like any others
			continue
		}
		isRepublished := func(pin object.RemoteInput) bool {
			return pin.Key == in.Key && pin.Source == "" && pin.Digest != in.RemoteInput.Digest
		}
		if !in.Locked && slices.ContainsFunc(stored, isRepublished) {
			const text = "this commit cannot be planned here: %s was published anew, but the cluster keeps the " +
				"content that it has: to use the new one, run `mainstay lock --update NAME`"
			return fmt.Errorf(text, in.RemoteInput)
		}
		data, err := in.Bytes(ctx)
		if err != nil {
			return err
		}
		if in.Locked || len(data) <= room {
			entry := in.LockEntry(data)
			lock.Inputs, room = append(lock.Inputs, entry), room-len(data)
			files[path.Join(remote.LockDir, entry.File)] = data
		}
	}
	if len(lock.Inputs) > 0 {
		files[remote.LockFile] = lock.Encode()
	}
	return nil
}
