// Package lint implements `lint` and `render`, which load a directory without a cluster.
package lint

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/lock"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/setup"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
	"github.com/mainstay-cluster/mainstay/plan"
)

// lintOptions are the flags of `lint`.
type lintOptions struct {
	client.Connection
	submodule string
	output    *output.Flag
	fetcher   *fetch.User
	minimum   load.MinimumFlags
}

func Command() *cobra.Command {
	o := &lintOptions{}
	cmd := &cobra.Command{
		Use:   "lint [PATH]",
		Short: "Validate manifests without a cluster",
		Long: `Validate the manifests in a directory exactly as a cluster validates a commit, and print each
problem with its file and line. No cluster is required.

PATH is the directory that the server's --path points to, by default the current directory. The
command reads the files that "git add --all" would commit: ignored files are skipped unless they are
tracked.

A directory without mainstay.yaml may be a repository in spec.follow. If your kubeconfig's cluster
says so, the command validates it with its settings from the cluster's repository.

If there are applications of Flux or Argo CD, each cause is printed once, and a table says which of
them run.

Supported kinds: ` + supportedKinds() + `.

Exit codes:
  0  a cluster would accept the manifests
  1  a cluster would reject them
  2  error`,
		Example: `  # Validate the current directory
  mainstay lint

  # Validate another directory
  mainstay lint deploy/production

  # Also apply the minimum policy that the servers were started with
  mainstay lint --pod-security baseline --policies /etc/mainstay/policies

  # List the files that have problems
  mainstay lint -o json | jq -r '.problems[].path' | sort -u`,
		Args: command.AtMostOneArg("the directory to check"),
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, append(args, ".")[0]) },
	}
	o.AddFlags(cmd)
	commits.AddSubmoduleFlag(cmd, &o.submodule)
	o.fetcher = worktree.AddFetcher(cmd)
	o.output = output.AddFlag(cmd)
	AddMinimumFlags(cmd.Flags(), &o.minimum)
	return cmd
}

// Report is the output of `lint -o json`, which is stable.
type Report struct {
	Files    int              `json:"files,omitempty"`   // manifests read; omitted if there are problems
	Objects  int              `json:"objects,omitempty"` // objects declared; omitted if there are problems
	Problems []object.Problem `json:"problems"`
	Notes    []object.Problem `json:"notes,omitempty"` // warnings, such as skipped files; they do not reject a commit

	// These are set only if there are applications of Flux or Argo CD, even if there are problems.
	Applications []setup.Application `json:"applications,omitempty"`
	Declared     []Object            `json:"declared,omitempty"`

	counted plan.Declared
}

func (o *lintOptions) run(cmd *cobra.Command, path string) error {
	tree, err := worktree.Read(path, path)
	if err != nil {
		return err
	}
	minimum, notes, err := o.minimum.Read(cmd.Context())
	if err != nil {
		return err
	}
	o.fetcher.Rule = minimum.Network()
	loader := worktree.NewLoader(o.fetcher, path)
	loader.Minimum, loader.Survey = minimum, true
	if tree, err = o.asFollowed(cmd, loader, tree, path); err != nil {
		return err
	}
	set, problems, err := loader.Load(cmd.Context(), tree)
	if err == nil && len(problems) == 0 {
		problems, err = clusterkey.CheckTree(cmd.Context(), tree, nil, "")
	}
	if err != nil {
		return err
	}
	notes = append(worktree.ExposedKeys(cmd.Context(), tree, path), notes...)
	notes = append(notes, lock.UnlockedNotes(cmd.Context(), tree, set.Inputs)...)
	problems = remote.OnePerHost(problems)
	report := Report{Problems: append([]object.Problem{}, problems...), Notes: append(notes, set.Notes...)}
	if len(problems) == 0 {
		report.Files, report.Objects = set.Files, len(set.Objects)
		for _, o := range set.Objects {
			report.counted.Add(o.Object)
		}
	}
	report.Applications = setup.ApplicationsOf(set.Survey)
	if len(report.Applications) > 0 {
		report.Declared = declaredObjects(set.Survey)
	}
	if err := o.print(cmd, report); err != nil {
		return err
	}
	if len(problems) > 0 {
		if hint := setup.InitHint(cmd.Context(), tree, path); hint != "" && !o.output.IsStructured() {
			return command.Negativef("%s", hint)
		}
		return command.ErrNegative
	}
	return nil
}

// printSummary prints the number of problems per cause, if there are many problems.
func (o *lintOptions) printSummary(w io.Writer, problems []object.Problem) error {
	if err := output.WriteGrid(w, "", output.CountCauses(problems)); err != nil {
		return err
	}
	if slices.ContainsFunc(problems, func(p object.Problem) bool { return p.Code == object.CodeUnsupportedKind }) {
		fmt.Fprintln(w, "`mainstay lint --help` lists the supported kinds.")
	}
	return nil
}

// supportedKinds returns the kinds that a repository may declare, as a phrase.
func supportedKinds() string {
	var names []string
	for _, k := range object.Kinds() {
		if k.Declarable {
			names = append(names, k.Kind)
		}
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

func (o *lintOptions) print(cmd *cobra.Command, report Report) error {
	out, stderr := cmd.OutOrStdout(), cmd.ErrOrStderr()
	if o.output.IsStructured() {
		return o.output.Encode(out, report)
	}
	if len(report.Applications) > 0 {
		output.PrintCauses(out, report.Problems)
	} else {
		output.PrintProblems(out, report.Problems, len(report.Problems))
	}
	output.PrintNotes(stderr, report.Notes)
	if n := len(report.Problems); n > 0 {
		fmt.Fprintf(stderr, "%s\n", output.Red.Paint(stderr, display.Plural(n, "problem")))
		if len(report.Applications) > 0 {
			return setup.PrintApplications(stderr, report.Applications)
		}
		return o.printSummary(stderr, report.Problems)
	}
	objects, files := display.Plural(report.Objects, "object"), display.Plural(report.Files, "file")
	if parts := plan.CountParts(nil, report.counted); parts != nil {
		objects = wording.Untouched(parts)
	}
	fmt.Fprintf(stderr, "%s %s in %s, no problems\n", output.Green.Paint(stderr, "✓"), objects, files)
	return setup.PrintApplications(stderr, report.Applications)
}

// Object is a declared object in a Report.
type Object struct {
	APIVersion  string `json:"apiVersion"`
	Kind        string `json:"kind"`
	Namespace   string `json:"namespace,omitempty"`
	Name        string `json:"name"`
	Path        string `json:"path"`
	Line        int    `json:"line"`
	Application string `json:"application,omitempty"` // Kind namespace/name
}

func declaredObjects(survey *survey.Survey) (objects []Object) {
	for _, d := range survey.Objects {
		h, at := d.Header(), d.Place()
		o := Object{
			APIVersion: d.Object.GetObjectKind().GroupVersionKind().GroupVersion().String(),
			Kind:       h.Kind,
			Namespace:  h.Namespace,
			Name:       h.Name,
			Path:       at.Path,
			Line:       at.Line,
		}
		if d.Application != nil {
			o.Application = d.Application.ID.String()
		}
		objects = append(objects, o)
	}
	return objects
}

// AddMinimumFlags adds the flags for the servers' minimum policy, which `up`, `server` and `lint` share.
func AddMinimumFlags(f *pflag.FlagSet, flags *load.MinimumFlags) {
	f.StringVar(&flags.PodSecurity, "pod-security", "",
		"Pod Security `LEVEL` that every namespace must meet, whatever its labels: baseline or restricted")
	f.StringSliceVar(&flags.Exempt, "pod-security-exempt", nil,
		"`NAMESPACE`s that are exempt from --pod-security, separated by commas")
	f.StringVar(&flags.Policies, "policies", "",
		"`DIRECTORY` with ValidatingAdmissionPolicies that every commit must pass; read at startup")
	f.StringSliceVar(&flags.AllowedHosts, "allowed-hosts", nil,
		"`HOSTS` and backup directories that remote inputs and mainstay.yaml may use under a minimum policy")
	f.StringSliceVar(&flags.SecretStoreHosts, "secret-store-hosts", nil,
		"`HOSTS` from which ExternalSecrets may fetch: names, *.DOMAIN, addresses or CIDRs, each with an optional port")
}
