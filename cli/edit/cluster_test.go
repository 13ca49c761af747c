package edit

import (
	"strings"
	"testing"
)

func TestAddToClusterKeepsAllOtherBytes(t *testing.T) {
	const head = "kind: Cluster\n\nmetadata:   {name: 'home'}  # ours\n"
	item := ClusterValue{Path: []string{"spec", "skip"}, IsItem: true, YAML: "{kind: A}", Comment: "not\nours"}
	block := ClusterValue{Path: []string{"spec", "backups"}, YAML: "paths:\n- a\nkeep: 3\n"}
	for name, tc := range map[string]struct {
		value       ClusterValue
		given, want string
	}{
		"no spec":       {item, "", "spec:\n  # Why.\n  skip:\n    - {kind: A} # not ours\n"},
		"an empty list": {item, "spec:\n  skip:\n", "spec:\n  skip:\n    - {kind: A} # not ours\n"},
		"a list": {
			item, "spec:\n skip:\n - b\n\n x: y\n", "spec:\n skip:\n - b\n - {kind: A} # not ours\n\n x: y\n",
		},
		"a flow list":  {item, "spec: {skip: []}\n", "spec: {skip: [\n    # not ours\n    {kind: A}]}\n"},
		"the item":     {item, "spec:\n  skip:\n  - kind: A\n", "spec:\n  skip:\n  - kind: A\n"},
		"no field":     {block, "spec:\n  x: y\n", "spec:\n  x: y\n  backups:\n    paths:\n      - a\n    keep: 3\n"},
		"an empty one": {block, "spec: {backups: {}}\n", "spec: {backups: {paths: [a], keep: 3}}\n"},
		"the field":    {block, "spec: {backups: {keep: 1}}\n", "spec: {backups: {keep: 1}}\n"},
	} {
		got, err := tc.value.AddTo([]byte(head+tc.given), map[string]string{"skip": "Why."})
		if err != nil || string(got) != head+tc.want {
			t.Errorf("with %s: %v\n%s", name, err, got)
		}
	}
}

func TestAddToClusterSaysWhatItCannotAdd(t *testing.T) {
	item := ClusterValue{Path: []string{"spec", "follow"}, IsItem: true, YAML: "shop"}
	for given, want := range map[string]string{
		"kind: Pod\n":                           "declares no valid Cluster",
		"kind: Cluster\nspec: text\n":           "add this to spec.follow yourself: shop",
		"kind: Cluster\nspec: {follow: blog}\n": "add this to spec.follow yourself: shop",
	} {
		if got, err := item.AddTo([]byte(given), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q becomes %q, %v", given, got, err)
		}
	}
}
