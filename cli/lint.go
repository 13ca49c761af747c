package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// lintOptions are the flags of `lint`.
type lintOptions struct {
	output  *Output
	fetcher *fetch.User
	minimum load.MinimumFlags
}

func lintCommand() *cobra.Command {
	o := &lintOptions{}
	cmd := &cobra.Command{
		Use:     "lint [PATH]",
		GroupID: GroupGit,
		Short:   "Validate manifests without a cluster",
		Long: `Validate the manifests in a directory exactly as a cluster validates a commit, and print each
problem with its file and line. No cluster is required.

PATH is the directory that the server's --path points to, by default the current directory. The
command reads the files that "git add --all" would commit: ignored files are skipped unless they are
tracked.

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
		Args: AtMostOneArg("the directory to check"),
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, append(args, ".")[0]) },
	}
	o.fetcher = addFetcher(cmd)
	o.output = AddOutput(cmd)
	AddMinimumFlags(cmd.Flags(), &o.minimum)
	return cmd
}

// LintReport is the output of `lint -o json`, which is stable.
type LintReport struct {
	Files    int              `json:"files,omitempty"`   // manifests read; omitted if there are problems
	Objects  int              `json:"objects,omitempty"` // objects declared; omitted if there are problems
	Problems []object.Problem `json:"problems"`
	Notes    []object.Problem `json:"notes,omitempty"` // warnings, such as skipped files; they do not reject a commit

	// These are set only if there are applications of Flux or Argo CD, even if there are problems.
	Applications []LintApplication `json:"applications,omitempty"`
	Declared     []LintObject      `json:"declared,omitempty"`
}

func (o *lintOptions) run(cmd *cobra.Command, path string) error {
	tree, err := worktree(path, path)
	if err != nil {
		return err
	}
	minimum, notes, err := o.minimum.Read(cmd.Context())
	if err != nil {
		return err
	}
	o.fetcher.Rule = minimum.Network()
	loader := newLoader(o.fetcher, path)
	loader.Minimum, loader.Survey = minimum, true
	set, problems, err := loader.Load(cmd.Context(), tree)
	if err == nil && len(problems) == 0 {
		problems, err = clusterkey.CheckTree(cmd.Context(), tree, "", "")
	}
	if err != nil {
		return err
	}
	problems = remote.OnePerHost(problems)
	report := LintReport{Problems: append([]object.Problem{}, problems...), Notes: append(notes, set.Notes...)}
	if len(problems) == 0 {
		report.Files, report.Objects = set.Files, len(set.Objects)
	}
	report.Applications = applicationsOf(set.Survey)
	if len(report.Applications) > 0 {
		report.Declared = declaredObjects(set.Survey)
	}
	if err := o.print(cmd, report); err != nil {
		return err
	}
	if len(problems) > 0 {
		if hint := initHint(cmd.Context(), tree, path); hint != "" && !o.output.isStructured() {
			return Negativef("%s", hint)
		}
		return errNegative
	}
	return nil
}

// printSummary prints the number of problems per cause, if there are many problems.
func (o *lintOptions) printSummary(w io.Writer, problems []object.Problem) error {
	if err := writeGrid(w, "", summary(problems)); err != nil {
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

func (o *lintOptions) print(cmd *cobra.Command, report LintReport) error {
	out, stderr := cmd.OutOrStdout(), cmd.ErrOrStderr()
	if o.output.isStructured() {
		return o.output.encode(out, report)
	}
	if len(report.Applications) > 0 {
		printCauses(out, report.Problems)
	} else {
		printProblems(out, report.Problems, len(report.Problems))
	}
	printNotes(stderr, report.Notes)
	if n := len(report.Problems); n > 0 {
		fmt.Fprintf(stderr, "%s\n", red.paint(stderr, plural(n, "problem")))
		if len(report.Applications) > 0 {
			return printApplications(stderr, report.Applications)
		}
		return o.printSummary(stderr, report.Problems)
	}
	objects, files := plural(report.Objects, "object"), plural(report.Files, "file")
	fmt.Fprintf(stderr, "%s %s in %s, no problems\n", green.paint(stderr, "✓"), objects, files)
	return printApplications(stderr, report.Applications)
}
