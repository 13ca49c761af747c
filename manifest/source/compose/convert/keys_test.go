package convert

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project/projecttest"
)

var update = flag.Bool("update", false, "write docs/reference/compose.md")

// schemaPaths returns the keys below a node of the schema. It does not descend below a key unless enter says so.
func schemaPaths(root, node map[string]any, prefix string, enter func(path string) bool) (paths []string) {
	descend := func(child any, prefix string) {
		if child, ok := child.(map[string]any); ok {
			paths = append(paths, schemaPaths(root, child, prefix, enter)...)
		}
	}
	if ref, ok := node["$ref"].(string); ok {
		var target any = root
		for step := range strings.SplitSeq(strings.TrimPrefix(ref, "#/"), "/") {
			target = target.(map[string]any)[step]
		}
		descend(target, prefix)
	}
	for _, keyword := range []string{"oneOf", "anyOf", "allOf"} {
		choices, _ := node[keyword].([]any)
		for _, choice := range choices {
			descend(choice, prefix)
		}
	}
	descend(node["items"], prefix)
	descend(node["additionalProperties"], prefix+"*.")
	patterns, _ := node["patternProperties"].(map[string]any)
	for _, child := range patterns {
		descend(child, prefix+"*.")
	}
	properties, _ := node["properties"].(map[string]any)
	for name, child := range properties {
		if paths = append(paths, prefix+name); enter(prefix + name) {
			descend(child, prefix+name+".")
		}
	}
	return paths
}

// This is promise P9.
func TestTableHasEveryKeyOfTheSpecification(t *testing.T) {
	var root map[string]any
	if err := json.Unmarshal([]byte(schema.Schema), &root); err != nil {
		t.Fatal(err)
	}
	want := schemaPaths(root, root, "", func(path string) bool { return keyTable()[path].status == keySupported })
	var got []string
	for _, row := range keyRows() {
		got = append(got, row.path)
		if row.status != keySupported && row.text == "" {
			t.Errorf("%s needs a reason or a remedy", row.path)
		}
	}
	slices.Sort(want)
	slices.Sort(got)
	if diff := cmp.Diff(slices.Compact(want), got); diff != "" {
		t.Errorf("keys.txt differs from the schema (-schema +table):\n%s", diff)
	}
}

// removeKey removes the keys with a path of the table from a document, and reports whether there were any.
func removeKey(document any, path []string) (found bool) {
	switch v := document.(type) {
	case []any:
		for _, item := range v {
			found = removeKey(item, path) || found
		}
	case map[string]any:
		for name, item := range v {
			switch {
			case name != path[0] && path[0] != "*":
			case len(path) == 1:
				delete(v, name)
				found = true
			default:
				found = removeKey(item, path[1:]) || found
			}
		}
	}
	return found
}

// outcomeOf returns the objects of a project as text, or the reason why it is refused.
func outcomeOf(t *testing.T, document any) (text string, isRefused bool) {
	compose, _ := yaml.Marshal(document)
	p, err := projecttest.TryRead(t, map[string]string{
		"shop/compose.yaml":     string(compose),
		"shop/.env":             "TOKEN=t\n",
		"shop/raw.env":          "QUOTED='a'\n",
		"shop/labels":           "tier=back\n",
		"shop/file":             "text\n",
		"shop/base.yaml":        "services: {base: {image: base}}\n",
		"shop/part/part.yaml":   "services: {part: {image: 'part:${TAG:-0}', volumes: ['./file:/file']}}\n",
		"shop/part/file":        "other text\n",
		"shop/part/another.env": "TAG=1\n",
	})
	if err != nil {
		return err.Error(), true
	}
	result, err := Convert(t.Context(), p, object.ClusterSpec{}, Imports{})
	if err != nil || len(result.Problems) > 0 {
		return fmt.Sprint(err, result.Problems), true
	}
	var objects []any
	for _, o := range result.Objects {
		objects = append(objects, o.Value)
	}
	encoded, _ := json.Marshal(objects)
	return string(encoded), false
}

// descriptiveKeys are supported, but the values that Mainstay accepts do not change what runs.
var descriptiveKeys = []string{
	"version",
	"services.*.cgroup",
	"services.*.logging.driver",
	"services.*.ports.app_protocol",
	"services.*.ports.name",
	"services.*.uts",
	"networks.*.driver",
	"networks.*.enable_ipv4",
	"volumes.*.driver",
}

func TestEverySupportedKeyChangesTheObjects(t *testing.T) {
	text, err := os.ReadFile("testdata/every-key.yaml")
	if err != nil {
		t.Fatal(err)
	}
	parse := func() (document map[string]any) {
		if err := yaml.Unmarshal(text, &document); err != nil {
			t.Fatal(err)
		}
		return document
	}
	with, isRefused := outcomeOf(t, parse())
	if isRefused {
		t.Fatal(with)
	}
	for _, row := range keyRows() {
		if row.status != keySupported || slices.Contains(descriptiveKeys, row.path) {
			continue
		}
		document := parse()
		if !removeKey(document, strings.Split(row.path, ".")) {
			t.Errorf("every-key.yaml lacks %s", row.path)
		} else if without, _ := outcomeOf(t, document); without == with {
			t.Errorf("%s changes nothing", row.path)
		}
	}
}

func TestUnsupportedKeysAreReportedOnce(t *testing.T) {
	result := convertServices(t, `
web:
  image: web
  build: {context: ., tags: [a]}
  pull_policy: always
  cpu_count: 2
  use_api_socket: false
  storage_opt: {size: 1G}
  post_start: [{command: a, user: root}]
  deploy: {update_config: {monitor: 5s}}
  x-note: {umask: 1}
off: {image: web, profiles: [debug], umask: 1}`)
	wantFindings(t, result,
		"refused services.web.post_start[0].user: is not supported: remove it",
		"refused services.web.storage_opt: is not supported: remove it",
		"noted services.web.build: has no effect, because pull_policy asks for the published image",
		"noted services.web.cpu_count: has no effect: it applies only to Windows",
		"noted services.web.deploy.update_config.monitor: has no effect")
}

const referenceIntro = `<!-- Generated by "make docs" from keys.txt. Do not edit. -->
# Compose keys

This page lists every key of the Compose specification. The [guide](../guides/compose.md) explains how projects run.

- A **supported** key works as under ` + "`docker compose up`" + `, unless its remark says otherwise.
- A key with **no effect** is accepted, and ` + "`mainstay lint`" + ` prints a note.
- A **refused** key rejects the commit, with its line and a remedy.

The last two include all keys below them. ` + "`*`" + ` stands for a name.
Extensions (` + "`x-…`" + `) are allowed everywhere.
`

func TestComposeReferenceIsCurrent(t *testing.T) {
	const page = "../../../../docs/reference/compose.md"
	want, section := referenceIntro, ""
	for _, row := range keyRows() {
		title, key, isNested := strings.Cut(row.path, ".*.")
		if !isNested {
			title, key = "top level", row.path
		}
		if title != section {
			section = title
			want += "\n## " + strings.ToUpper(title[:1]) + title[1:] + "\n\n| Key | Status | Remark |\n|---|---|---|\n"
		}
		if row.status != keySupported {
			row.text = strings.ToUpper(row.text[:1]) + row.text[1:] + "."
		}
		status := map[keyStatus]string{keySupported: "supported", keyNoEffect: "no effect", keyRefused: "refused"}
		want += fmt.Sprintf("| `%s` | %s | %s |\n", key, status[row.status], row.text)
	}
	if *update {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(page)
	if diff := cmp.Diff(want, string(got)); err != nil || diff != "" {
		t.Errorf("compose.md is out of date: run make docs (%v, -want +got):\n%s", err, diff)
	}
}
