//go:build integration

package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// P18: all that `docker inspect` shows of a service is as under docker-compose, unless differences.txt says why not.
func TestComposeContainersInspectAsUnderCompose(t *testing.T) {
	t.Parallel()
	c := newCluster(t, map[string]string{"mainstay.yaml": aCluster})
	c.host.BusyboxImage(t, "busybox:1")
	check(t, os.CopyFS(c.repo+"/keys", os.DirFS("testdata/inspect/keys")))
	c.compose(t, "keys", "up", "--detach")
	want := c.inspectServices(t)
	c.compose(t, "keys", "down", "--volumes")
	commit := c.commit(t, "project", nil)
	c.up(t)
	c.converge(t, commit)
	got := c.inspectServices(t)

	explained := readPatterns(t, "testdata/inspect/differences.txt")
	for service := range inspectedServices(t) {
		if want[service] == nil || got[service] == nil {
			t.Fatalf("service %s does not run under both", service)
		}
		for _, difference := range want[service].diff(got[service]) {
			if line := service + " " + difference; !explained.MatchString(line) {
				t.Errorf("%.200s", line)
			}
		}
	}
}

func TestComposeInspectionCoversEveryKey(t *testing.T) {
	used := fields{}
	for _, service := range inspectedServices(t) {
		used.add("", service)
	}
	paths := regexp.MustCompile(`\[.*?\]`).ReplaceAllString(strings.Join(slices.Collect(maps.Keys(used)), "\n"), "")
	omitted := readPatterns(t, "testdata/inspect/omitted.txt")
	text, err := os.ReadFile("../../manifest/source/compose/convert/keys.txt")
	check(t, err)
	_, section, _ := strings.Cut(string(text), "\n[services.*.]")
	section, _, _ = strings.Cut(section, "\n[")
	supported := regexp.MustCompile(`(?m)^\+ ([\w.*]+)`).FindAllStringSubmatch(section, -1)
	if len(supported) == 0 {
		t.Fatal("keys.txt has no keys of services")
	}
	for _, match := range supported {
		key := match[1]
		isUsed := regexp.MustCompile(`(?m)^` + strings.ReplaceAll(key, "*", `\w+`) + `\b`).MatchString(paths)
		if isUsed == omitted.MatchString(key) {
			t.Errorf("%s must be in either compose.yaml or omitted.txt of testdata/inspect", key)
		}
	}
}

func inspectedServices(t *testing.T) map[string]any {
	text, err := os.ReadFile("testdata/inspect/keys/compose.yaml")
	check(t, err)
	var project struct{ Services map[string]any }
	check(t, yaml.Unmarshal(text, &project))
	return project.Services
}

// readPatterns reads a file with comments, and one regular expression in each other line.
func readPatterns(t *testing.T, path string) *regexp.Regexp {
	text, err := os.ReadFile(path)
	check(t, err)
	patterns := slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool {
		return line == "" || strings.HasPrefix(line, "#")
	})
	return regexp.MustCompile(`^(?:` + strings.Join(patterns, "|") + `)$`)
}

// inspectServices inspects the running container of each service, whoever has started it.
func (c *cluster) inspectServices(t *testing.T) map[string]fields {
	var list []struct {
		ID     string
		Labels map[string]string
	}
	c.host.API(t, "GET", "/containers/json", nil, &list)
	services := map[string]fields{}
	for _, item := range list {
		if name := item.Labels["com.docker.compose.service"]; name != "" {
			var inspected any
			c.host.API(t, "GET", "/containers/"+item.ID+"/json", nil, &inspected)
			services[name] = fields{}
			services[name].add("", inspected)
		}
	}
	return services
}

// fields holds the values of a document by their paths, except for zero values.
type fields map[string]string

func (f fields) add(path string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for key, child := range value {
			if path == "Config.ExposedPorts" || path == "Config.Volumes" { // sets
				child = true
			}
			f.add(strings.TrimPrefix(path+"."+key, "."), child)
		}
	case []any:
		for i, item := range value {
			f.add(fmt.Sprintf("%s[%v]", path, itemKey(path, i, item)), item)
		}
	case float64:
		if value != 0 {
			f[path] = strconv.FormatFloat(value, 'f', -1, 64)
		}
	default:
		if !slices.Contains([]any{nil, false, ""}, value) {
			f[path] = fmt.Sprint(value)
		}
	}
}

// itemKey identifies an item of a list: by its index only if the order matters.
func itemKey(path string, index int, item any) any {
	if named, ok := item.(map[string]any); ok {
		return cmp.Or[any](named["Destination"], named["Target"], named["Name"], index)
	}
	if path == "Config.Env" || strings.HasPrefix(path, "HostConfig.") {
		return item
	}
	return index
}

// diff returns a line "PATH: OURS -> THEIRS" for each difference.
func (f fields) diff(other fields) (lines []string) {
	all := maps.Clone(f)
	maps.Copy(all, other)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if f[path] != other[path] {
			lines = append(lines, path+": "+cmp.Or(f[path], "none")+" -> "+cmp.Or(other[path], "none"))
		}
	}
	return lines
}
