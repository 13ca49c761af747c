package load

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/object"
)

// sayAll returns everything that Load returns for a tree, as text.
func sayAll(set Set, problems []object.Problem) string {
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
		documents = append(documents, strings.Split(fourObjects(i), "---\n")...)
	}
	documents = append(documents, "# "+strings.Repeat("x", largeFile)+"\n"+numbered(deploymentYAML, 1000))
	var warm Loader
	good := documents
	for round := range 30 {
		text := []byte(strings.Join(documents, "---\n"))
		set, problems, err := warm.Load(t.Context(), Files(map[string][]byte{"dir/all.yaml": text}, "repo"))
		if err != nil {
			t.Fatal(err)
		}
		walked := &found{files: []Entry{{Path: "dir/all.yaml"}}}
		whole := []*manifest{parseFile("dir/all.yaml", text)}
		want, wantProblems, _ := new(Loader).assemble(t.Context(), "repo", walked, whole, nil)
		if diff := cmp.Diff(sayAll(want, wantProblems), sayAll(set, problems)); diff != "" {
			t.Fatalf("round %d: -whole +parts:\n%s", round, diff)
		}
		if len(problems) == 0 {
			good = documents
		}
		documents = edit(good, random)
	}
}

func TestChangeOfALargeFileDecodesWhatChanged(t *testing.T) {
	var l Loader
	text := manyDocuments(largeFile)
	before := l.parse("all.yaml", []byte(text))
	after := l.parse("all.yaml", []byte("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: new}\n"+text))
	if len(before.parts) < 100 || len(after.parts) != len(before.parts)+1 {
		t.Fatalf("%d parts, then %d", len(before.parts), len(after.parts))
	}
	for i, p := range before.parts {
		if after.parts[i+1].manifest != p.manifest {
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
func TestALargeFileOfOneDocumentMayGrow(t *testing.T) {
	var l Loader
	one := "# " + strings.Repeat("x", largeFile) + "\n" + numbered(deploymentYAML, 1)
	for _, text := range []string{one, one + "---\n" + numbered(deploymentYAML, 2)} {
		set, problems, err := l.Load(t.Context(), Files(map[string][]byte{"all.yaml": []byte(text)}, ""))
		if err != nil || len(problems) > 0 {
			t.Fatal(problems, err)
		}
		if want := strings.Count(text, "kind: Deployment"); len(set.Objects) != want {
			t.Errorf("%d objects, want %d", len(set.Objects), want)
		}
	}
}
