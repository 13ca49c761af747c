package lookup

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	sigsyaml "sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// DefaultProject returns the project for a command that names none, and makes its namespace the client's. That is the
// one in the client's namespace, that of the working directory, or the only one. It is "" if the user sees no project.
func DefaultProject(ctx context.Context, c *client.Client) (string, error) {
	within := c.Namespace
	if within == metav1.NamespaceDefault {
		within = ""
	}
	workloads, err := composeWorkloads(client.WithOptionalReads(ctx), c, within)
	namespaces := map[string]string{}
	for _, w := range workloads {
		namespaces[w.GetLabels()[object.ComposeProjectLabel]] = w.GetNamespace()
	}
	names := slices.Sorted(maps.Keys(namespaces))
	if len(names) > 1 {
		if working := WorkingProjectIn(ctx, c)(); namespaces[working] != "" {
			names = []string{working}
		}
	}
	switch len(names) {
	case 0:
		return "", client.IgnoreForbidden(err)
	case 1:
		c.Namespace = namespaces[names[0]]
		return names[0], nil
	}
	return "", fmt.Errorf("there are several projects: choose one with -n %s", display.ListSome(names, 5, " or -n "))
}

// composeFileNames are those under which Compose finds a project.
var composeFileNames = []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}

// WorkingProject returns the name of the Compose project at or above the working directory, or "". A directory with
// several, such as production and staging, has none: a command must not reach production by default.
func WorkingProject() string {
	dirs := workingDirs()
	entries := composeEntries(dirs)
	for _, dir := range dirs {
		for _, name := range composeFileNames {
			if file := filepath.Join(dir, name); entries[dir] == nil && exists(file) {
				entries[dir] = []object.ComposeProjectSpec{{Files: []string{file}}}
			}
		}
		if len(entries[dir]) > 1 {
			return ""
		}
		if len(entries[dir]) == 1 {
			return projectName(dir, entries[dir][0])
		}
	}
	return ""
}

// WorkingProjectIn returns a function like WorkingProject that also knows the repositories which a cluster follows.
// Their projects are named by the cluster, and not by their files.
func WorkingProjectIn(ctx context.Context, c *client.Client) func() string {
	return func() string {
		cluster, _ := client.Cluster(client.WithOptionalReads(ctx), c, nil) // without it, the files decide
		switch names := worktree.SubmodulesOf(".", &cluster.Status); len(names) {
		case 0:
			return WorkingProject()
		case 1:
			return names[0]
		}
		return ""
	}
}

// workingDirs returns the working directory and those above it, up to the root of its repository.
func workingDirs() (dirs []string) {
	for dir, err := os.Getwd(); err == nil; dir = filepath.Dir(dir) {
		dirs = append(dirs, dir)
		if exists(filepath.Join(dir, ".git")) || dir == filepath.Dir(dir) {
			break
		}
	}
	return dirs
}

// composeEntries returns the entries of spec.compose in any of the directories, by their own. Their paths are absolute.
func composeEntries(dirs []string) map[string][]object.ComposeProjectSpec {
	entries := map[string][]object.ComposeProjectSpec{}
	for _, dir := range dirs {
		for _, entry := range readYAML[object.Cluster](filepath.Join(dir, "mainstay.yaml")).Spec.Compose {
			own := filepath.Join(dir, entry.Dir())
			for i, name := range entry.Files {
				entry.Files[i] = filepath.Join(dir, name)
			}
			if entry.EnvFile != "" {
				entry.EnvFile = filepath.Join(dir, entry.EnvFile)
			}
			entries[own] = append(entries[own], entry)
		}
	}
	return entries
}

// projectName returns the name of a project, or "" if a variable may decide it.
func projectName(dir string, entry object.ComposeProjectSpec) string {
	variables, _ := os.ReadFile(cmp.Or(entry.EnvFile, filepath.Join(dir, ".env"))) // most projects have none
	if entry.Name != "" || bytes.Contains(variables, []byte("COMPOSE_PROJECT_NAME")) {
		return entry.Name
	}
	name := filepath.Base(dir)
	if exists(filepath.Join(dir, ".git")) {
		name = metav1.NamespaceDefault
	}
	for _, file := range entry.Files {
		name = cmp.Or(readYAML[struct{ Name string }](file).Name, name)
	}
	return strings.ToLower(name)
}

// readYAML returns as much of a file as it can read. `mainstay lint` reports the rest.
func readYAML[T any](name string) (value T) {
	text, _ := os.ReadFile(name)
	_ = sigsyaml.Unmarshal(text, &value)
	return value
}

func exists(name string) bool {
	_, err := os.Lstat(name)
	return err == nil
}
