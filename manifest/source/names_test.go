package source_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

func TestManifestExtensionIgnoresCase(t *testing.T) {
	set, problems := loadtest.Load(t, map[string]string{
		"a.YAML": loadtest.ConfigMap("a"),
		"b.Yml":  loadtest.ConfigMap("b"),
		"c.yMl":  loadtest.ConfigMap("c"),
		// As YAML, these escapes would not become one character.
		"d.JSON": `{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "d"}, "data": {"a": "\ud83d\ude00"}}`,
	})
	if len(problems) > 0 || len(set.Objects) != 4 || set.Files != 4 || len(set.Notes) > 0 {
		t.Errorf("%d objects in %d files, problems %q, notes %v", len(set.Objects), set.Files, problems, set.Notes)
	}
	if got := string(set.Objects[3].Declared); !strings.Contains(got, "😀") {
		t.Errorf("d.JSON was not read as JSON: %s", got)
	}
}

func TestFilesThatOnlyLookLikeManifestsAreNoted(t *testing.T) {
	near := []string{
		"web.yaml.txt", "web.yml~", "web.yaml.bak", "web.yaml ", "web.yaml.orig", "web.YAML.old",
		"web.yaml_", "web.yaml-off", "web.json.txt",
		"web.yaml (1)", "web.yaml\u00a0", "web.yaml,", "web.ymal", "web.yam", "web.yaml1", "web.yml.j2",
		"web.yaml.yaml.disabled",
	}
	for _, name := range near {
		set, problems := loadtest.Load(t,
			map[string]string{"good.yaml": loadtest.ConfigMap("a"), "apps/" + name: loadtest.ConfigMap("b")})
		if len(problems) > 0 || len(set.Objects) != 1 {
			t.Errorf("%q: %d objects, problems %q", name, len(set.Objects), problems)
		}
		shown := display.Printable("apps/" + name)
		want := []object.Problem{{Code: object.CodeSkipped, Path: shown, Message: source.SkippedFileMessage}}
		if !slices.Equal(set.Notes, want) {
			t.Errorf("%q: notes %v", name, set.Notes)
		}
	}
	far := []string{
		"README.md", "yaml", "yaml.go", "web.jsonl", "web.json5", "data.xml", "Makefile", "a.yamato",
		".web.yaml.swp", "ignored.yaml.txt", ".hidden/web.yaml.txt",
	}
	for _, name := range far {
		files := map[string]string{"good.yaml": loadtest.ConfigMap("a"), name: loadtest.ConfigMap("b"),
			".mainstayignore": "ignored*\n"}
		set, problems := loadtest.Load(t, files)
		if len(problems) > 0 || len(set.Notes) > 0 {
			t.Errorf("%q: problems %q, notes %v", name, problems, set.Notes)
		}
	}
}

func TestSkippedFileNotesAreLimitedAndKeptWithProblems(t *testing.T) {
	files := map[string]string{"bad.yaml": "kind: x\n"}
	for _, c := range "abcdefghijklmnop" {
		files[string(c)+".yaml.txt"] = ""
	}
	set, problems := loadtest.Load(t, files)
	if len(problems) != 1 || len(set.Notes) != source.MaxSkippedNotes+1 {
		t.Fatalf("problems %q, notes %v", problems, set.Notes)
	}
	last := object.Problem{Code: object.CodeTruncated, Path: ".", Message: "6 more files with such names are skipped"}
	if got := set.Notes[source.MaxSkippedNotes]; got != last {
		t.Errorf("last note %v, want %v", got, last)
	}
}
