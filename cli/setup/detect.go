// Package setup implements `init`: it determines the settings with which Mainstay reads an existing repository, and
// writes them. Start at Detect and Suggest.
package setup

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Sort is a type of repository. Its text fits after "is".
type Sort string

// The types of repositories.
const (
	Empty     Sort = "empty"
	Plain     Sort = "a repository of plain manifests"
	Kustomize Sort = "a repository of kustomizations"
	Chart     Sort = "a Helm chart"
	Charts    Sort = "a repository of Helm charts"
	Compose   Sort = "a repository of Compose projects"
	Flux      Sort = "a Flux repository"
	ArgoCD    Sort = "an Argo CD repository"
)

// Repository is what Detect has found. Paths are relative to the repository's root, which is ".".
type Repository struct {
	Sort  Sort
	Paths []string // the candidates for --path
	URLs  []string // the addresses under which its manifests seem to refer to it
	// LacksDockerfile is set if it has source code, but nothing that says how to build it.
	LacksDockerfile bool
	// OwnProject is nil unless this is an application's repository.
	OwnProject *OwnProject

	files     *source.Repository
	dirs      map[string]bool
	charts    []string
	manifests []string
	all       []string            // its files, without hidden and ignored ones
	declaring map[string]Sort     // the directories with applications
	targets   map[string][]string // the directories that the applications in each directory deploy
	bootstrap []string            // the directories that Flux itself starts at
	names     map[string][]string // those of the applications in each directory, unless they are templates
	includes  map[string][]string // the files and directories that the kustomization in each directory lists
	workloads map[string]bool     // the files with workloads
	appFiles  map[string]bool     // the files with applications
	installed map[string]bool     // the charts that a HelmRelease or a kustomization installs
}

// toolObject matches a file that declares an application, even if it is a template.
var toolObject = regexp.MustCompile(`(?m)^apiVersion: *["']?(kustomize\.toolkit\.fluxcd\.io/|` +
	`argoproj\.io/.*\r?\nkind: *["']?Application)`)

// Detect looks at the whole repository of a tree. Paths holds only directories at or below the tree's own.
func Detect(ctx context.Context, tree filetree.Tree) (*Repository, error) {
	repository := source.NewRepository(tree, new(filetree.DirCache))
	isHidden := func(e filetree.Entry) bool { return strings.HasPrefix(path.Base(e.Path), ".") }
	files, err := repository.Walk(ctx, filetree.Entry{Mode: filetree.ModeDir}, isHidden)
	if err != nil {
		return nil, err
	}
	r := &Repository{
		files:     repository,
		dirs:      map[string]bool{},
		declaring: map[string]Sort{},
		targets:   map[string][]string{},
		names:     map[string][]string{},
		includes:  map[string][]string{},
		workloads: map[string]bool{},
		appFiles:  map[string]bool{},
		installed: map[string]bool{},
	}
	for _, file := range files {
		for dir := path.Dir(file.Path); !r.dirs[dir]; dir = path.Dir(dir) {
			r.dirs[dir] = true
		}
		if file.Mode == filetree.ModeFile {
			r.all = append(r.all, file.Path)
		}
		if path.Base(file.Path) == "Chart.yaml" {
			r.charts = append(r.charts, path.Dir(file.Path))
		}
	}
	own := cmp.Or(repository.Subdir(), ".")
	for _, file := range files {
		if file.Mode != filetree.ModeFile || !source.IsManifest(file.Path) {
			continue
		}
		r.manifests = append(r.manifests, file.Path)
		if text, err := repository.Read(ctx, file); err == nil { // lint reports what cannot be read
			r.scan(file.Path, text)
		}
	}
	r.LacksDockerfile = r.hasSourceCode(own) && !slices.ContainsFunc(r.all, isDockerfile)
	r.OwnProject = r.findOwnProject(ctx, own)
	r.classify(own)
	return r, nil
}

func isWithin(name, dir string) bool {
	return dir == "." || name == dir || strings.HasPrefix(name, dir+"/")
}

// chartOf returns the outermost chart that holds a file, or "".
func (r *Repository) chartOf(name string) (chart string) {
	for _, dir := range r.charts {
		if isWithin(name, dir) && (chart == "" || isWithin(chart, dir)) {
			chart = dir
		}
	}
	return chart
}

// scan records what a file says about applications.
func (r *Repository) scan(name string, text []byte) {
	dir := cmp.Or(r.chartOf(name), path.Dir(name))
	r.workloads[name] = workloadKind.Match(text)
	if source.IsKustomization(name) {
		r.scanKustomization(path.Dir(name), text)
	}
	if m := toolObject.FindSubmatch(text); m != nil {
		r.declaring[dir], r.appFiles[name] = ArgoCD, true
		if bytes.HasPrefix(m[1], []byte("kustomize")) {
			r.declaring[dir] = Flux
		}
	} else if !bytes.Contains(text, []byte("GitRepository")) && !bytes.Contains(text, []byte("repoURL")) {
		return
	}
	for _, d := range survey.Skim(text) {
		document := d.Content
		isRoot := textAt(document, "metadata", "name") == "flux-system"
		switch target := textAt(document, "spec", "path"); textAt(document, "kind") {
		case "HelmRelease":
			if textAt(document, "spec", "chart", "spec", "sourceRef", "kind") == "GitRepository" {
				r.installed[path.Join(".", textAt(document, "spec", "chart", "spec", "chart"))] = true
			}
		case "Application", "ApplicationSet":
			r.addName(dir, document)
		case "GitRepository":
			if isRoot {
				r.addURL(textAt(document, "spec", "url"))
			}
		case "Kustomization":
			target = path.Join(".", target)
			if isRoot && target != "." && r.dirs[target] {
				r.bootstrap = append(r.bootstrap, target)
			}
			r.addTarget(dir, target)
			r.addName(dir, document)
		}
		visitMaps(document, func(m map[string]any) { r.scanArgoSource(dir, m) })
	}
}

func (r *Repository) addName(dir string, application map[string]any) {
	if name := textAt(application, "metadata", "name"); isName(name) {
		r.names[dir] = append(r.names[dir], name)
	}
}

var workloadKind = regexp.MustCompile(`\bkind"?: *["']?(Deployment|StatefulSet|DaemonSet|CronJob|Pod|HelmRelease)\b`)

// scanKustomization records the bases and the charts of a kustomization.
func (r *Repository) scanKustomization(dir string, text []byte) {
	r.includes[dir] = nil
	for _, k := range survey.Skim(text) { // lint reports what is invalid
		for _, entry := range resourcesOf(k) {
			r.includes[dir] = append(r.includes[dir], path.Join(dir, entry.Text))
		}
		home := cmp.Or(textAt(k.Content, "helmGlobals", "chartHome"), "charts")
		for _, chart := range yamltree.ListField(k.Value, "helmCharts") {
			r.installed[path.Join(dir, home, yamltree.StringOf(chart.Get("name")))] = true
		}
	}
}

// scanArgoSource records a source or a generator of Argo CD whose path exists in this repository.
func (r *Repository) scanArgoSource(dir string, m map[string]any) {
	if textAt(m, "repoURL") == "" {
		return
	}
	visitMaps(m, func(inner map[string]any) {
		pattern := textAt(inner, "path")
		if i := strings.IndexAny(pattern, "*{"); i >= 0 {
			pattern = path.Dir(pattern[:i] + "x")
		}
		if r.addTarget(dir, path.Join(".", pattern)) {
			r.addURL(textAt(m, "repoURL"))
		}
	})
}

func (r *Repository) addTarget(dir, target string) bool {
	exists := target != "." && r.dirs[target]
	if exists {
		r.targets[dir] = append(r.targets[dir], target)
	}
	return exists
}

func (r *Repository) addURL(url string) {
	url = WithoutCredentials(url)
	if url != "" && !strings.ContainsAny(url, "{$ ") && !slices.Contains(r.URLs, url) {
		r.URLs = append(r.URLs, url)
	}
}

var credentials = regexp.MustCompile(`^(https?://)[^/]*@|^([a-z+]+://[^/:]*):[^/]*(@)`)

// WithoutCredentials removes a password or a token from the address of a repository.
func WithoutCredentials(url string) string { return credentials.ReplaceAllString(url, "$1$2$3") }

// classify sets Sort and Paths for the directory that the user has named.
func (r *Repository) classify(dir string) {
	isOutside := func(name string) bool { return !isWithin(name, dir) }
	manifests := slices.DeleteFunc(slices.Clone(r.manifests), isOutside)
	entries := r.entryPoints(dir)
	r.Sort, r.Paths = Plain, []string{dir}
	switch {
	case len(manifests) == 0 && r.OwnProject == nil:
		r.Sort = Empty
	case len(entries) > 0 || slices.ContainsFunc(slices.Collect(maps.Keys(r.declaring)), func(name string) bool {
		return !isOutside(name)
	}):
		r.Sort = ArgoCD
		if slices.Contains(slices.Collect(maps.Values(r.declaring)), Flux) {
			r.Sort = Flux
		}
		if len(entries) > 0 && !slices.Contains(entries, dir) {
			r.Paths = entries
		} else if overlays := slices.DeleteFunc(r.overlays(dir), r.lacksApplications); len(overlays) > 0 {
			r.Paths = overlays
		}
	case slices.Contains(r.charts, dir):
		r.Sort = Chart
	case r.OwnProject != nil:
		r.Sort = Compose
	case len(r.ChartPatterns(dir)) > 0:
		r.Sort = Charts
	case slices.ContainsFunc(manifests, source.IsKustomization):
		r.Sort = Kustomize
		if overlays := r.overlays(dir); len(overlays) > 0 {
			r.Paths = overlays
		}
	case slices.ContainsFunc(manifests, compose.IsFileName):
		r.Sort = Compose
	}
	if r.Sort != Compose {
		r.OwnProject = nil
	}
	isSetUp := func(name string) bool { return slices.Contains(r.manifests, path.Join(name, source.ClusterFile)) }
	if isSetUp(dir) {
		r.Paths = []string{dir}
	}
}

// ChartPatterns returns patterns for spec.charts that match the charts below dir, except those that something installs.
func (r *Repository) ChartPatterns(dir string) (patterns []string) {
	for _, chart := range r.charts {
		if chart == dir || !isWithin(chart, dir) || r.chartOf(chart) != chart || r.installed[chart] {
			continue
		}
		pattern := globCharacter.ReplaceAllString(strings.TrimPrefix(chart, dir+"/"), `\$0`)
		isTaken := func(other string) bool { return r.installed[other] && path.Dir(other) == path.Dir(chart) }
		if !slices.ContainsFunc(r.charts, isTaken) {
			pattern = path.Join(path.Dir(pattern), "*")
		}
		patterns = append(patterns, pattern)
	}
	return slices.Compact(slices.Sorted(slices.Values(patterns)))
}

// textAt returns the string at a path of keys, or "".
func textAt(m map[string]any, keys ...string) string {
	text, _ := jsontree.At(m, keys...).(string)
	return text
}

// visitMaps calls visit for each map in a value, including the value itself.
func visitMaps(value any, visit func(map[string]any)) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			visitMaps(item, visit)
		}
	case map[string]any:
		visit(value)
		for _, key := range slices.Sorted(maps.Keys(value)) {
			visitMaps(value[key], visit)
		}
	}
}
