package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/setup"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// LintApplication is an application in a LintReport.
type LintApplication struct {
	Kind      string        `json:"kind"`
	Namespace string        `json:"namespace"`
	Name      string        `json:"name"`
	Status    survey.Status `json:"status"`
	Reasons   []string      `json:"reasons,omitempty"`
	Objects   int           `json:"objects"`
	Group     bool          `json:"group,omitempty"` // it only declares other applications; the table omits it
}

// LintObject is a declared object in a LintReport.
type LintObject struct {
	APIVersion  string `json:"apiVersion"`
	Kind        string `json:"kind"`
	Namespace   string `json:"namespace,omitempty"`
	Name        string `json:"name"`
	Path        string `json:"path"`
	Line        int    `json:"line"`
	Application string `json:"application,omitempty"` // Kind namespace/name
}

var statusTexts = map[survey.Status]cell{
	survey.Runs:           {"runs", green},
	survey.NotFetched:     {"not fetched", yellow},
	survey.NeedsSecret:    {"needs a Secret", yellow},
	survey.NeedsVariables: {"needs variables", yellow},
	survey.NeedsBuild:     {"needs a build", yellow},
	survey.CannotRun:      {"cannot run", red},
	survey.BuiltIn:        {"built in", ""},
	survey.Skipped:        {"skipped", ""},
}

// applicationsOf returns the applications of a tree, sorted by status.
func applicationsOf(survey *survey.Survey) (apps []LintApplication) {
	for _, v := range survey.Applications {
		apps = append(apps, LintApplication{
			Kind:      v.Kind,
			Namespace: v.Namespace,
			Name:      v.Name,
			Status:    v.Status,
			Reasons:   v.Reasons,
			Objects:   v.Objects,
			Group:     v.IsGroup,
		})
	}
	slices.SortStableFunc(apps, func(a, b LintApplication) int { return a.Status.Compare(b.Status) })
	return apps
}

func declaredObjects(survey *survey.Survey) (objects []LintObject) {
	for _, d := range survey.Objects {
		h, at := d.Header(), d.Place()
		o := LintObject{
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

// printApplications prints the table of applications, if there are any.
func printApplications(w io.Writer, apps []LintApplication) error {
	if len(apps) == 0 {
		return nil
	}
	rows := [][]cell{plainCells("APPLICATION", "KIND", "STATUS", "DETAILS")}
	for _, app := range apps {
		if !app.Group {
			details := oneLine(listSome(app.Reasons, 3, "; "))
			row := plainCells(oneLine(app.Namespace+"/"+app.Name), app.Kind, "", details)
			if app.Kind == object.ComposeKind { // it has its namespace's name
				row[0].text = oneLine(app.Name)
			}
			row[2] = statusTexts[app.Status]
			rows = append(rows, row)
		}
	}
	fmt.Fprintln(w)
	if err := writeGrid(w, "", rows); err != nil {
		return err
	}
	_, err := fmt.Fprintln(w, countApplications(apps))
	return err
}

// countApplications returns a line such as "3 applications: runs 2, built in 1". apps must be sorted by status.
func countApplications(apps []LintApplication) string {
	apps = slices.DeleteFunc(slices.Clone(apps), func(app LintApplication) bool { return app.Group })
	var counts []string
	n := 0
	for i, app := range apps {
		n++
		if i+1 == len(apps) || apps[i+1].Status != app.Status {
			counts, n = append(counts, fmt.Sprintf("%s %d", statusTexts[app.Status].text, n)), 0
		}
	}
	return plural(len(apps), "application") + ": " + strings.Join(counts, ", ")
}

// listSome joins up to limit items, and counts the others.
func listSome(items []string, limit int, separator string) string {
	if len(items) <= limit {
		return strings.Join(items, separator)
	}
	return fmt.Sprintf("%s%sand %d more", strings.Join(items[:limit], separator), separator, len(items)-limit)
}

// initHint returns advice for a repository of Flux or Argo CD in which dir is not set up, and otherwise "".
func initHint(ctx context.Context, tree load.Tree, dir string) string {
	if _, err := os.Stat(filepath.Join(dir, source.ClusterFile)); err == nil {
		return ""
	}
	found, err := setup.Detect(ctx, tree)
	if err != nil || found.Sort != setup.Flux && found.Sort != setup.ArgoCD {
		return ""
	}
	for _, start := range found.Paths {
		ready := filepath.Join(dir, start)
		if _, err := os.Stat(filepath.Join(ready, source.ClusterFile)); err == nil {
			return fmt.Sprintf("This is %s, which starts at %s. Check it with `mainstay lint %s`.",
				found.Sort, oneLine(listSome(found.Paths, 3, ", ")), shellWord(ready))
		}
	}
	return fmt.Sprintf("This is %s, which starts at %s. Set it up with `mainstay init %s`.",
		found.Sort, oneLine(listSome(found.Paths, 3, ", ")), shellWord(dir))
}
