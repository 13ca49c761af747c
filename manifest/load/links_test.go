package load_test

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// layout holds the files of a repository whose --path is "cluster". A text that begins with an arrow is a link.
type layout map[string]string

func (l layout) and(more layout) layout {
	all := maps.Clone(l)
	maps.Copy(all, more)
	return all
}

func (l layout) tree() load.Tree {
	var modes filetree.Modes
	content := map[string][]byte{}
	for name, text := range l {
		target, isLink := strings.CutPrefix(text, "-> ")
		content[name] = []byte(target)
		if isLink {
			modes.Links = append(modes.Links, name)
		}
	}
	return filetree.WithModes(content, modes, "cluster", "cluster")
}

const ownURL = "https://git.example.com/org/fleet.git"

func toolObject(kind, apiVersion, spec string) string {
	const format = "apiVersion: %s\nkind: %s\nmetadata: {name: a, namespace: default}\nspec: %s\n"
	return fmt.Sprintf(format, apiVersion, kind, spec)
}

func argoObject(kind, spec string) string { return toolObject(kind, "argoproj.io/v1alpha1", spec) }

const (
	ownSource       = "sourceRef: {kind: GitRepository, name: flux-system, namespace: flux-system}"
	argoDestination = "project: default, destination: {server: 'https://kubernetes.default.svc', namespace: default}"
)

// searches has one way for each source to deploy the manifests in the directory teams/blue.
var searches = map[string]layout{
	"link below --path": {"cluster/teams": "-> ../teams"},
	"kustomization": {
		"cluster/kustomization.yaml": "resources: [../teams]",
		"teams/kustomization.yaml":   "resources: [blue/map.yaml]",
	},
	"Flux": {
		"cluster/a.yaml": toolObject("Kustomization", "kustomize.toolkit.fluxcd.io/v1",
			"{interval: 1m, prune: true, path: ./teams, "+ownSource+"}"),
	},
	"Application": {
		"cluster/a.yaml": argoObject("Application",
			"{"+argoDestination+", source: {repoURL: '"+ownURL+"', path: teams, directory: {recurse: true}}}"),
	},
	"ApplicationSet": {
		"cluster/a.yaml": argoObject("ApplicationSet",
			"{generators: [{git: {repoURL: '"+ownURL+"', revision: HEAD, directories: [{path: 'teams/*'}]}}], "+
				"template: {metadata: {name: '{{path.basename}}'}, "+
				"spec: {"+argoDestination+", source: {repoURL: '"+ownURL+"', path: '{{path}}'}}}}"),
	},
}

var chartLayout = layout{
	"cluster/a.yaml": toolObject("HelmRelease", "helm.toolkit.fluxcd.io/v2",
		"{interval: 1m, chart: {spec: {chart: ./chart, valuesFiles: [chart/values.yaml], "+ownSource+"}}}"),
	"chart/Chart.yaml":         "{apiVersion: v2, name: chart, version: 1.0.0}",
	"chart/values.yaml":        "name: blue",
	"chart/templates/map.yaml": "{apiVersion: v1, kind: ConfigMap, metadata: {name: '{{ .Values.name }}'}}",
}

// configMapsOf returns the names of the ConfigMaps that a tree declares, or else its problems.
func configMapsOf(t *testing.T, l *load.Loader, tree load.Tree) (load.Set, string) {
	t.Helper()
	l.OwnURLs = []string{ownURL}
	set, problems, err := l.Load(t.Context(), tree)
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, p := range problems {
		found = append(found, p.Text())
	}
	for _, o := range set.Objects {
		if _, ok := o.Object.(*corev1.ConfigMap); ok {
			found = append(found, o.Object.GetName())
		}
	}
	return set, strings.Join(found, "\n")
}

// uploaded returns the tree that a server gets for a plan.
func uploaded(t *testing.T, set load.Set) load.Tree {
	t.Helper()
	inputs, err := load.Inputs(t.Context(), set.Tree)
	if err != nil {
		t.Fatal(err)
	}
	whole, subdir := set.Tree.Whole()
	for i := range inputs {
		inputs[i].Path = path.Join(subdir, inputs[i].Path)
	}
	files := map[string][]byte{}
	for _, e := range slices.Concat(inputs, set.Sources) {
		if files[e.Path], err = whole.Read(t.Context(), e, load.MaxFileBytes); err != nil {
			t.Fatal(err)
		}
	}
	return filetree.WithModes(files, filetree.ModesOf(set.Sources), subdir, subdir)
}

// mustDeclareBlue checks a tree, the same tree again from the caches, and its upload (P8).
func mustDeclareBlue(t *testing.T, l *load.Loader, tree load.Tree) (set load.Set) {
	t.Helper()
	for range 2 {
		var got string
		if set, got = configMapsOf(t, l, tree); got != "blue" {
			t.Fatalf("got %q, want the ConfigMap blue", got)
		}
	}
	if _, got := configMapsOf(t, new(load.Loader), uploaded(t, set)); got != "blue" {
		t.Errorf("the upload has %q, want the ConfigMap blue", got)
	}
	return set
}

func TestP3EverySourceFollowsLinks(t *testing.T) {
	blue := loadtest.ConfigMap("blue")
	for source, base := range searches {
		for name, files := range map[string]layout{
			"file":      {"teams/blue/map.yaml": "-> ../../shared/map.yaml", "shared/map.yaml": blue},
			"directory": {"teams/blue": "-> ../shared", "shared/map.yaml": blue},
			"loop":      {"teams/blue/map.yaml": blue, "teams/blue/all": "-> ."},
			"repeated":  {"teams/blue/map.yaml": blue, "teams/blue/same.yaml": "-> map.yaml"},
		} {
			t.Run(source+"/"+name, func(t *testing.T) { mustDeclareBlue(t, new(load.Loader), base.and(files).tree()) })
		}
	}
}

func TestP3BrokenLinkDoesNotReadAsEmpty(t *testing.T) {
	for source, base := range searches {
		for _, link := range []string{"teams/blue/map.yaml", "teams/blue", "teams/blue.d", "teams/example.com"} {
			for target, want := range map[string]string{"/etc": "leaves the repository", "gone": "the commit lacks"} {
				files := base.and(layout{link: "-> " + target, "teams/red/map.yaml": loadtest.ConfigMap("red")})
				if list, ok := files["teams/kustomization.yaml"]; ok {
					files["teams/kustomization.yaml"] = strings.Replace(list, "blue", strings.Split(link, "/")[1], 1)
				}
				if _, got := configMapsOf(t, new(load.Loader), files.tree()); !strings.Contains(got, want) {
					t.Errorf("%s, %s -> %s: got %q, want a problem with %q", source, link, target, got, want)
				}
			}
		}
	}
}

func TestChartsAndKustomizationsFollowLinks(t *testing.T) {
	for name, files := range map[string]layout{
		"values": chartLayout.and(layout{"chart/values.yaml": "-> ../values.yaml", "values.yaml": "name: blue"}),
		"templates": chartLayout.and(layout{
			"chart/templates/map.yaml": "",
			"chart/templates/shared":   "-> ../../shared",
			"shared/map.yaml":          chartLayout["chart/templates/map.yaml"],
		}),
		"base that refers to its own neighbor": {
			"cluster/kustomization.yaml":   "resources: [current]",
			"cluster/current":              "-> ../apps/v2",
			"apps/v2/kustomization.yaml":   "resources: [../base]",
			"apps/base/kustomization.yaml": "-> ../list.yaml",
			"apps/list.yaml":               "resources: [map.yaml]",
			"apps/base/map.yaml":           loadtest.ConfigMap("blue"),
		},
		"ignored target": {
			"cluster/.mainstayignore": "all/",
			"cluster/all/blue.yaml":   loadtest.ConfigMap("blue"),
			"cluster/all/red.yaml":    loadtest.ConfigMap("red"),
			"cluster/enabled.yaml":    "-> all/blue.yaml",
		},
	} {
		t.Run(name, func(t *testing.T) { mustDeclareBlue(t, new(load.Loader), files.tree()) })
	}
}

func TestP3EverySourceRefusesLFSPointers(t *testing.T) {
	const pointer = filetree.LFSHeader + "oid sha256:0\nsize 1\n"
	all := map[string]layout{
		"chart":  chartLayout.and(layout{"chart/logo.png": pointer}),
		"values": chartLayout.and(layout{"chart/values.yaml": pointer}),
		"Compose": {
			"cluster/shop/compose.yaml":  "services: {web: {image: web, volumes: ['./site:/site:ro']}}",
			"cluster/shop/site/logo.png": pointer,
		},
	}
	for source, base := range searches {
		all[source] = base.and(layout{"teams/blue/map.yaml": pointer})
	}
	for name, files := range all {
		t.Run(name, func(t *testing.T) {
			if _, got := configMapsOf(t, new(load.Loader), files.tree()); !strings.Contains(got, "Git LFS pointer") {
				t.Errorf("got %q, want a problem", got)
			}
		})
	}
	unused := chartLayout.and(layout{"chart/logo.png": pointer, "chart/.helmignore": "*.png", "cluster/a.mp4": pointer})
	mustDeclareBlue(t, new(load.Loader), unused.tree())
}

func TestVendoredChartMustHaveTheDeclaredVersion(t *testing.T) {
	const (
		directory = "chart/charts/inner/Chart.yaml"
		stale     = "chart/Chart.yaml:5:3: the chart needs inner 2.0.0, but charts/ has version 1.0.0"
	)
	for name, tc := range map[string]struct{ wanted, file, want string }{
		"same":          {"1.0.0", directory, "blue"},
		"range":         {"1.x", directory, "blue"},
		"any":           {"''", directory, "blue"},
		"stale":         {"2.0.0", directory, stale},
		"stale archive": {"2.0.0", "chart/charts/inner-1.0.0.tgz", stale},
	} {
		t.Run(name, func(t *testing.T) {
			files := chartLayout.and(layout{
				"chart/Chart.yaml": "apiVersion: v2\nname: chart\nversion: 1.0.0\n" +
					"dependencies:\n- {name: inner, version: " + tc.wanted + "}\n",
				tc.file: "{apiVersion: v2, name: inner, version: 1.0.0}",
			})
			if _, got := configMapsOf(t, new(load.Loader), files.tree()); !strings.HasPrefix(got, tc.want) {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}
