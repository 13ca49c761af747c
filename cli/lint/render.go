package lint

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/plan"
)

// renderOptions are the flags of `render`.
type renderOptions struct {
	output       *output.Flag
	fetcher      *fetch.User
	applications []string
	objects      []string
}

func RenderCommand() *cobra.Command {
	o := &renderOptions{}
	cmd := &cobra.Command{
		Use:   "render [PATH]",
		Short: "Print the objects that a directory declares",
		Long: `Print the objects that the manifests, kustomizations, charts and applications in a directory
produce. No cluster is required. The values of Secrets and encrypted fields are hidden.

PATH is the directory that the server's --path points to, by default the current directory. If it has
problems, they are printed too, some objects may be missing, and the exit code is 1.`,
		Example: `  # Print everything
  mainstay render

  # Print what one HelmRelease, Kustomization or Application deploys
  mainstay render clusters/production --application shop/db

  # Print one object, and all objects of a kind
  mainstay render --object deployment/web --object service`,
		Args: command.AtMostOneArg("the directory to render"),
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, append(args, ".")[0]) },
	}
	o.fetcher = worktree.AddFetcher(cmd)
	o.output = output.AddFlag(cmd)
	cmd.Flags().StringArrayVar(&o.applications, "application", nil,
		"print only the objects of this application, as [NAMESPACE/]NAME")
	cmd.Flags().StringArrayVar(&o.objects, "object", nil, "print only these objects, as KIND[/NAME]")
	return cmd
}

func (o *renderOptions) run(cmd *cobra.Command, dir string) error {
	tree, err := worktree.Read(dir, dir)
	if err != nil {
		return err
	}
	loader := worktree.NewLoader(o.fetcher, dir)
	loader.Survey = true
	set, problems, err := loader.Load(cmd.Context(), tree)
	if err != nil {
		return err
	}
	selected := slices.DeleteFunc(set.Survey.Objects, func(d decode.Located) bool { return !o.selects(d) })
	if err := o.print(cmd.OutOrStdout(), selected); err != nil {
		return err
	}
	output.PrintCauses(cmd.ErrOrStderr(), problems)
	if len(problems) > 0 {
		return command.Negativef("%s", display.Plural(len(problems), "problem"))
	}
	if isFiltered := o.applications != nil || o.objects != nil; isFiltered && len(selected) == 0 {
		return command.Negativef("no object matches: `mainstay lint -o json` lists the applications and objects")
	}
	return nil
}

// selects reports whether an object is printed. What Mainstay supplies, and its settings, come from no source.
func (o *renderOptions) selects(d decode.Located) bool {
	h := d.Header()
	isObject := func(text string) bool {
		kind, name, hasName := strings.Cut(text, "/")
		_, isKind := object.FindKind([]object.Kind{d.Kind}, kind)
		return (isKind || strings.EqualFold(kind, h.Kind)) && (!hasName || name == h.Name)
	}
	isApplication := func(text string) bool {
		for app := d.Application; app != nil; app = app.Object.Owner {
			if text == app.Name || text == app.Namespace+"/"+app.Name {
				return true
			}
			if app.Object == nil {
				break
			}
		}
		return false
	}
	return !d.IsSupplied() && !d.Kind.Singleton &&
		(o.objects == nil || slices.ContainsFunc(o.objects, isObject)) &&
		(o.applications == nil || slices.ContainsFunc(o.applications, isApplication))
}

func (o *renderOptions) print(w io.Writer, objects []decode.Located) error {
	items := []any{}
	for _, d := range objects {
		manifest := renderedManifest(d)
		if manifest == nil {
			continue
		}
		items = append(items, manifest)
		if o.output.String() != "json" {
			fmt.Fprintf(w, "---\n# Source: %s\n", output.OneLine(d.Location().String()))
			if err := output.WriteYAML(w, manifest); err != nil {
				return err
			}
		}
	}
	if o.output.String() != "json" {
		return nil
	}
	return o.output.Encode(w, map[string]any{"apiVersion": "v1", "kind": "List", "items": items})
}

// renderedManifest returns an object as it is declared, without secret values. It returns nil if the object is so
// malformed that it is not JSON.
func renderedManifest(d decode.Located) map[string]any {
	manifest, _ := jsontree.Decode(plan.HideInManifest(d.Declared, d.Encrypted)).(map[string]any)
	if d.Header().Kind != "Secret" {
		return manifest
	}
	unstructured.RemoveNestedField(manifest, "metadata", "annotations", corev1.LastAppliedConfigAnnotation)
	for name, value := range manifest {
		if slices.Contains([]string{"apiVersion", "kind", "metadata", "type", "immutable"}, name) {
			continue
		}
		entries, isMap := value.(map[string]any)
		for key := range entries {
			entries[key] = redact.Hidden
		}
		if !isMap && value != nil {
			manifest[name] = redact.Hidden
		}
	}
	return manifest
}
