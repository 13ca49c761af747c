package load_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/plain"
)

// describeAll returns everything that Load returns for a tree, as text.
func describeAll(set load.Set, problems []object.Problem) string {
	var b strings.Builder
	for i := range set.Objects {
		o := &set.Objects[i]
		complete, _ := json.Marshal(o.Object)
		fmt.Fprintf(&b, "%s:%d %s %s\n", o.Path, o.Line, o.Declared, complete)
		if i%97 == 0 {
			_, line, column := o.Position("metadata.name")
			fmt.Fprintf(&b, "name at %d:%d\n", line, column)
		}
	}
	for _, p := range problems {
		fmt.Fprintf(&b, "%+v\n", p)
	}
	return b.String()
}

// edit changes one document of a large file. Some of the changes make the file invalid.
func edit(documents []string, random *rand.Rand) []string {
	documents = slices.Clone(documents)
	i, next := random.IntN(len(documents)), random.IntN(1000)
	switch random.IntN(8) {
	case 0:
		documents = slices.Delete(documents, i, i+1)
	case 1:
		documents = slices.Insert(documents, i, documents[random.IntN(len(documents))]) // declares an object twice
	case 2:
		documents[i] = fmt.Sprintf("# of %d\u2028 and more\n\n%s", next, documents[i])
	case 3:
		documents[i] = strings.Replace(documents[i], "apiVersion", "apiversion", 1)
	case 4:
		documents[i] = strings.Replace(documents[i], "name: web", "name: {web", 1)
	case 5:
		documents[i] = "\ufeff" + documents[i]
	default:
		documents[i] = strings.Replace(documents[i], "app: web", fmt.Sprintf("tier: t%d\n    app: web", next), 1)
	}
	return documents
}

// A Loader that remembers parts of a large file returns the same as one that parses the whole file for the first time.
func TestReusedPartsOfALargeFileChangeNoResult(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 17))
	var documents []string
	for i := range 40 {
		documents = append(documents, strings.Split(loadtest.FourObjects(i), "---\n")...)
	}
	documents = append(documents,
		"# "+strings.Repeat("x", plain.LargeFile)+"\n"+loadtest.Numbered(loadtest.DeploymentYAML, 1000))
	var warm load.Loader
	good := documents
	for round := range 30 {
		text := []byte(strings.Join(documents, "---\n"))
		set, problems, err := warm.Load(t.Context(), load.Files(map[string][]byte{"dir/all.yaml": text}, "repo"))
		if err != nil {
			t.Fatal(err)
		}
		walked := &source.Listing{Files: []load.Entry{{Path: "dir/all.yaml"}}}
		whole := []*decode.Manifest{load.DecodeFile("dir/all.yaml", text)}
		tree := manifest.Decoded{Prefix: "repo", Listing: walked, Files: whole}
		want, wantProblems, _ := load.Finish(new(load.Loader), t.Context(), tree)
		if diff := cmp.Diff(describeAll(want, wantProblems), describeAll(set, problems)); diff != "" {
			t.Fatalf("round %d: -whole +parts:\n%s", round, diff)
		}
		if len(problems) == 0 {
			good = documents
		}
		documents = edit(good, random)
	}
}

func TestChangeOfALargeFileDecodesWhatChanged(t *testing.T) {
	var l load.Loader
	text := manyDocuments(plain.LargeFile)
	before := load.DecodeContent(&l, "all.yaml", []byte(text))
	after := load.DecodeContent(&l, "all.yaml", []byte("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: new}\n"+text))
	if len(before.Chunks) < 100 || len(after.Chunks) != len(before.Chunks)+1 {
		t.Fatalf("%d parts, then %d", len(before.Chunks), len(after.Chunks))
	}
	for i, p := range before.Chunks {
		if after.Chunks[i+1].Manifest != p.Manifest {
			t.Fatalf("part %d was decoded again", i)
		}
	}
}

// manyDocuments returns a manifest of at least this size with one ConfigMap in each document.
func manyDocuments(bytes int) string {
	const document = "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: c%d}\ndata: {text: %s}\n"
	var b strings.Builder
	for i := 0; b.Len() < bytes; i++ {
		fmt.Fprintf(&b, document, i, strings.Repeat("word", 40))
	}
	return b.String()
}

// If a large file consists of one document, the file and the document have the same text. The cache must not confuse
// them when a second document is added.
func TestLargeFileOfOneDocumentMayGrow(t *testing.T) {
	var l load.Loader
	one := "# " + strings.Repeat("x", plain.LargeFile) + "\n" + loadtest.Numbered(loadtest.DeploymentYAML, 1)
	for _, text := range []string{one, one + "---\n" + loadtest.Numbered(loadtest.DeploymentYAML, 2)} {
		set, problems, err := l.Load(t.Context(), load.Files(map[string][]byte{"all.yaml": []byte(text)}, ""))
		if err != nil || len(problems) > 0 {
			t.Fatal(problems, err)
		}
		if want := strings.Count(text, "kind: Deployment"); len(set.Objects) != want {
			t.Errorf("%d objects, want %d", len(set.Objects), want)
		}
	}
}
