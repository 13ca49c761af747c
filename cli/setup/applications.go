package setup

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// Application is an application in a Report.
type Application struct {
	Kind      string        `json:"kind"`
	Namespace string        `json:"namespace"`
	Name      string        `json:"name"`
	Status    survey.Status `json:"status"`
	Reasons   []string      `json:"reasons,omitempty"`
	Objects   int           `json:"objects"`
	Group     bool          `json:"group,omitempty"` // it only declares other applications; the table omits it

	isEmpty    bool // it is a valid project, but none of its services is enabled
	lacksRoute bool
}

var statusTexts = map[survey.Status]output.Cell{
	survey.Runs:           output.Green.Cell("runs"),
	survey.Unchecked:      output.Yellow.Cell("not checked"),
	survey.NotFetched:     output.Yellow.Cell("not fetched"),
	survey.WaitsForFiles:  output.Yellow.Cell("waits for files"),
	survey.NeedsSecret:    output.Yellow.Cell("needs a Secret"),
	survey.NeedsVariables: output.Yellow.Cell("needs variables"),
	survey.CannotRun:      output.Red.Cell("cannot run"),
	survey.BuiltIn:        output.Plain("built in"),
	survey.Skipped:        output.Plain("skipped"),
}

// ApplicationsOf returns the applications of a tree, sorted by status.
func ApplicationsOf(tree *survey.Survey) (apps []Application) {
	for _, v := range tree.Applications {
		apps = append(apps, Application{
			Kind:      v.Kind,
			Namespace: v.Namespace,
			Name:      v.Name,
			Status:    v.Status,
			Reasons:   v.Reasons,
			Objects:   v.Objects,
			Group:     v.IsGroup,

			lacksRoute: v.LacksRoute,
			isEmpty:    v.IsProject() && v.Status == survey.Runs && v.Workloads == 0,
		})
	}
	slices.SortStableFunc(apps, func(a, b Application) int { return a.Status.Compare(b.Status) })
	return apps
}

// PrintApplications prints the table of applications, if there are any.
func PrintApplications(w io.Writer, apps []Application) error {
	if len(apps) == 0 {
		return nil
	}
	rows := [][]output.Cell{output.PlainCells("APPLICATION", "KIND", "STATUS", "DETAILS")}
	for _, app := range apps {
		if !app.Group {
			details := output.OneLine(display.ListSome(app.Reasons, 3, "; "))
			row := output.PlainCells(output.OneLine(app.Namespace+"/"+app.Name), app.Kind, "", details)
			if app.Kind == object.ComposeKind { // it has its namespace's name
				row[0].Text = output.OneLine(app.Name)
			}
			row[2] = statusTexts[app.Status]
			if app.isEmpty {
				row[2] = output.Yellow.Cell("has no services")
			}
			rows = append(rows, row)
		}
	}
	fmt.Fprintln(w)
	if err := output.WriteGrid(w, "", rows); err != nil {
		return err
	}
	_, err := fmt.Fprintln(w, countApplications(apps))
	return err
}

// countApplications returns a line such as "3 applications: runs 2, built in 1". apps must be sorted by status.
func countApplications(apps []Application) string {
	apps = slices.DeleteFunc(slices.Clone(apps), func(app Application) bool { return app.Group || app.isEmpty })
	if len(apps) == 0 {
		return "No application has anything to run."
	}
	var counts []string
	n, unrouted := 0, 0
	for i, app := range apps {
		n++
		if app.lacksRoute && app.Status == survey.Runs {
			unrouted++
		}
		if i+1 < len(apps) && apps[i+1].Status == app.Status {
			continue
		}
		count := fmt.Sprintf("%s %d", statusTexts[app.Status].Text, n)
		if unrouted > 0 {
			count += fmt.Sprintf(" (%d with a route that is not served)", unrouted)
		}
		counts = append(counts, count)
		n, unrouted = 0, 0
	}
	return display.Plural(len(apps), "application") + ": " + strings.Join(counts, ", ")
}

// InitHint returns advice for a repository of Flux or Argo CD in which dir is not set up, and otherwise "".
func InitHint(ctx context.Context, tree load.Tree, dir string) string {
	if _, err := os.Stat(filepath.Join(dir, source.ClusterFile)); err == nil {
		return ""
	}
	found, err := Detect(ctx, tree)
	if err != nil || found.Sort != Flux && found.Sort != ArgoCD {
		return ""
	}
	for _, start := range found.Paths {
		ready := filepath.Join(dir, start)
		if _, err := os.Stat(filepath.Join(ready, source.ClusterFile)); err == nil {
			return fmt.Sprintf("This is %s, which starts at %s. Check it with `mainstay lint %s`.",
				found.Sort, output.OneLine(display.ListSome(found.Paths, 3, ", ")), output.ShellWord(ready))
		}
	}
	return fmt.Sprintf("This is %s, which starts at %s. Set it up with `mainstay init %s`.",
		found.Sort, output.OneLine(display.ListSome(found.Paths, 3, ", ")), output.ShellWord(dir))
}
