package servertest

import (
	"embed"
	"encoding/json"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

//go:embed all:testdata
var testdata embed.FS

// ReleaseStep is an install or an upgrade of the chart in testdata.
type ReleaseStep struct {
	Files  map[string]string
	Values map[string]any
}

// NewReleaseStep returns the chart in a version.
func NewReleaseStep(t *testing.T, version string, values map[string]any) ReleaseStep {
	files := map[string]string{"Chart.yaml": "{apiVersion: v2, name: app, version: " + version + "}\n"}
	chart, _ := fs.Sub(testdata, "testdata/chart") // the path is valid
	check(t, fs.WalkDir(chart, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := fs.ReadFile(chart, name)
		files[name] = string(text)
		return err
	}))
	return ReleaseStep{files, values}
}

// Repository returns the files that declare the step. spec has more entries for the HelmRelease.
func (s ReleaseStep) Repository(t *testing.T, spec string) map[string]string {
	const release = `{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: app},
spec: {chart: {spec: {chart: ./chart, sourceRef: {kind: GitRepository, name: flux-system}}}, values: %s, %s}}`
	values, err := json.Marshal(s.Values)
	check(t, err)
	existing, err := testdata.ReadFile("testdata/existing.yaml")
	check(t, err)
	files := map[string]string{"release.yaml": fmt.Sprintf(release, values, spec), "existing.yaml": string(existing)}
	for name, text := range s.Files {
		files["chart/"+name] = text
	}
	return files
}

// Without a previous version, the hooks that would run before an upgrade wait for the workloads.
var RestoreJobs = []string{"migrate 1.0.0", "users", "schema", "flush", "notify upgrade"}

// StartLog records the arguments of the containers that start. A Job fails if the variable FAILING names it.
type StartLog struct {
	mu      sync.Mutex
	started []string
}

// Behave records a start, and says how the container behaves.
func (l *StartLog) Behave(c runtime.ContainerConfig) runtimetest.Behaviour {
	if len(c.Args) == 0 {
		return runtimetest.Behaviour{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.started = append(l.started, strings.Join(c.Args, " "))
	if slices.Contains(c.Env, "FAILING="+c.Args[0]) {
		return runtimetest.Behaviour{Exits: true, ExitCode: 1}
	}
	return runtimetest.Behaviour{Exits: !IsServer(c.Args[0])}
}

// Take returns what has started since the last call.
func (l *StartLog) Take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	started := SortServers(l.started)
	l.started = nil
	return started
}

// IsServer reports whether a container with these arguments keeps running.
func IsServer(args string) bool { return strings.HasPrefix(args, "serve") }

// SortServers sorts the containers that start together.
func SortServers(started []string) []string {
	first := max(0, slices.IndexFunc(started, IsServer))
	last := first
	for last < len(started) && IsServer(started[last]) {
		last++
	}
	slices.Sort(started[first:last])
	return started
}
