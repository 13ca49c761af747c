package survey

import (
	"regexp"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Document is a document of a file that no load has decoded.
type Document struct {
	source.ID
	Value   *yamltree.Value // nil if the document is invalid; its lines count from the start of the document
	Content map[string]any  // Value as decoded JSON
}

var (
	kindLine      = regexp.MustCompile(`(?m)^kind: *["']?(\w+)`)
	namespaceLine = regexp.MustCompile(`\bnamespace: *["']?([\w-]+)`)
)

// Skim parses a file without validating it. An invalid document may declare any kind that it names in any namespace
// that the file names, so it yields a Document for each of those.
func Skim(file []byte) (documents []Document) {
	var problems yamltree.Problems
	text, ok := yamltree.CheckText(file, &problems)
	if !ok {
		return mayDeclare(file, file)
	}
	for _, section := range yamltree.Split(text) {
		problems = yamltree.Problems{AliasBytes: problems.AliasBytes}
		values := yamltree.ParseCompose(section.Text, &problems) // it also accepts the tags of Compose
		if len(problems.List) > 0 {
			documents = append(documents, mayDeclare(section.Text, text)...)
			continue
		}
		for _, v := range values {
			documents = append(documents, documentOf(v))
		}
	}
	return documents
}

func documentOf(v *yamltree.Value) Document {
	d := Document{Value: v}
	d.Content, _ = jsontree.Decode(v.AppendJSON(nil)).(map[string]any)
	textAt := func(keys ...string) string {
		text, _ := jsontree.At(d.Content, keys...).(string)
		return text
	}
	if group, _, hasGroup := strings.Cut(textAt("apiVersion"), "/"); hasGroup {
		d.Group = group
	}
	d.Kind = textAt("kind")
	d.Namespace, d.Name = textAt("metadata", "namespace"), textAt("metadata", "name")
	return d
}

func mayDeclare(document, file []byte) (documents []Document) {
	for _, kind := range kindLine.FindAllSubmatch(document, -1) {
		documents = append(documents, Document{ID: source.ID{Kind: string(kind[1]), Namespace: "default"}})
		for _, namespace := range namespaceLine.FindAllSubmatch(file, -1) {
			id := source.ID{Kind: string(kind[1]), Namespace: string(namespace[1])}
			documents = append(documents, Document{ID: id})
		}
	}
	return documents
}
