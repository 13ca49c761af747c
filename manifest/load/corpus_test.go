package load_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

var update = flag.Bool("update", false, "write the present output into the corpus; read every line of the diff")

// TestCorpus compares the output for every file in testdata/corpus, word for word.
func TestCorpus(t *testing.T) {
	names, err := filepath.Glob("testdata/corpus/*.txtar")
	if err != nil || len(names) < 60 {
		t.Fatalf("%d corpus files: %v", len(names), err)
	}
	for _, name := range names {
		t.Run(strings.TrimSuffix(filepath.Base(name), ".txtar"), func(t *testing.T) {
			a := loadtest.ReadArchive(t, name)
			var l load.Loader
			got := loadtest.Describe(t, &l, load.Files(a.Files, ""))
			if *update {
				text := append(a.Text, []byte("-- want --\n"+got)...)
				if err := os.WriteFile(name, text, 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			if diff := cmp.Diff(a.Want, got); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
			if again := loadtest.Describe(t, &l, load.Files(a.Files, "")); again != got {
				t.Errorf("the second load differs:\n%s", cmp.Diff(got, again))
			}
		})
	}
}

func TestChecksOnlyReadAndRunInAnyOrder(t *testing.T) {
	names, _ := filepath.Glob("testdata/corpus/*.txtar") // TestCorpus makes sure that there are some
	for _, name := range names {
		objects, checks,
			err := new(load.Loader).Resolve(t.Context(), load.Files(loadtest.ReadArchive(t, name).Files, ""))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		run := func() (report []string) {
			c := &manifest.Compilation{Objects: objects}
			before := contentOf(c)
			for _, check := range checks {
				check(c)
			}
			if diff := cmp.Diff(before, contentOf(c)); diff != "" {
				t.Errorf("%s: the checks changed the objects (-before +after):\n%s", name, diff)
			}
			for _, p := range slices.Concat(c.Problems, c.Notes) {
				report = append(report, p.String())
			}
			return slices.Sorted(slices.Values(report))
		}
		forward := run()
		slices.Reverse(checks)
		if diff := cmp.Diff(forward, run()); diff != "" {
			t.Errorf("%s: the order matters (-forward +backward):\n%s", name, diff)
		}
	}
}

func contentOf(c *manifest.Compilation) []string {
	content := []string{fmt.Sprint(len(c.ByID), len(c.Created), len(c.Defined), c.Unparsed)}
	for _, d := range c.Everything() {
		text, _ := json.Marshal(d.Object) // an invalid object may fail, both times
		content = append(content, string(text))
	}
	return content
}
