package load_test

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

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
