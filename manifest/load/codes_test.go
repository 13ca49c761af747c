package load_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestProblemsAndNotesOfCorpusHaveCodes(t *testing.T) {
	names, err := filepath.Glob("testdata/corpus/*.txtar")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		set, problems, err := new(load.Loader).Load(t.Context(), load.Files(loadtest.ReadArchive(t, name).Files, ""))
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range slices.Concat(problems, set.Notes) {
			needsSubject := p.Code == object.CodeUndeclaredReference || p.Code == object.CodeUnsupportedKind
			if p.Code == "" || needsSubject && p.Subject == "" {
				t.Errorf("%s: code %q and subject %q for %s", name, p.Code, p.Subject, p)
			}
		}
	}
}

// Programs rely on these codes, so the test spells them out.
func TestProblemCodes(t *testing.T) {
	pod, configMap := loadtest.PodWith, loadtest.ConfigMap("a")
	for want, text := range map[string]string{
		"SyntaxError":      "a: [",
		"InvalidCharacter": configMap + "\u00a0b: c\x01",
		"InvalidFile":      "\x89PNG",
		"InvalidManifest":  "a: b",
		"UnknownKind":      strings.Replace(configMap, "ConfigMap", "ConfigMpa", 1),
		"UnknownField":     pod("imgae: a"),
		"MissingField":     pod("ports: [{name: a}]"),
		"InvalidValue":     pod("tty: 3"),
		"UnsupportedField": pod("resources: {requests: {gpu: 1}}"),
		"DuplicateObject":  configMap + "---\n" + configMap,
		"LimitExceeded":    "a: " + strings.Repeat("[", 100) + strings.Repeat("]", 100),
		"NoObjects":        "",

		"UnsupportedKind Widget":                 loadtest.WidgetWith("{}"),
		"UnsupportedValue SCTP":                  pod("ports: [{containerPort: 1, protocol: SCTP}]"),
		"UndeclaredReference Secret default/db":  pod("envFrom: [{secretRef: {name: db}}]"),
		"UndeclaredReference PriorityClass high": loadtest.PodNamed("p", "priorityClassName: high"),
	} {
		tree := load.Files(map[string][]byte{"a.yaml": []byte(text)}, "")
		_, problems, err := new(load.Loader).Load(t.Context(), tree)
		if err != nil || len(problems) != 1 {
			t.Errorf("%s: problems %v and error %v, want one problem", want, problems, err)
			continue
		}
		if got := strings.TrimSpace(string(problems[0].Code) + " " + problems[0].Subject); got != want {
			t.Errorf("got %q, want %q for %s", got, want, problems[0])
		}
	}
}
