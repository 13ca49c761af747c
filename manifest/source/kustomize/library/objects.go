package library

import (
	"bytes"
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/konfig"
	"sigs.k8s.io/kustomize/api/resource"
	"sigs.k8s.io/kustomize/kyaml/kio"
	"sigs.k8s.io/kustomize/kyaml/resid"
	"sigs.k8s.io/kustomize/kyaml/yaml"
)

// object is what the graph knows about an object. Only the fields of a kustomization rename or move an object here: a
// patch or a replacement that might do so makes the build uncertain.
type object struct {
	*node
	apiVersion, kind string
	names            []string        // all that it may have had, the current one last
	writtenNamespace string          // as in its file, but never empty
	layerNamespace   string          // that of the outermost layer so far that has one
	mentions         map[string]bool // the names and namespaces to which it may refer
	isClusterScoped  bool
	isFromChart      bool // it keeps its written namespace
	mayVanish        bool // a patch may delete it, or it may merge with another object
}

func newObject(apiVersion, kind, name, namespace string) object {
	group, version := resid.ParseGroupVersion(apiVersion)
	return object{
		apiVersion:       apiVersion,
		kind:             kind,
		names:            []string{name},
		writtenNamespace: cmp.Or(namespace, resid.DefaultNamespace),
		mentions:         map[string]bool{name: true, namespace: true},
		isClusterScoped:  resid.NewGvk(group, version, kind).IsClusterScoped(),
	}
}

// declaredBy returns a copy of an object that belongs to a node.
func (o object) declaredBy(n *node) *object {
	n.objects++
	o.node = n
	o.names, o.mentions = slices.Clone(o.names), maps.Clone(o.mentions)
	return &o
}

func (o *object) name() string { return o.names[len(o.names)-1] }

func (o *object) rename(name string) {
	if name != o.name() {
		o.names = append(o.names, name)
		o.mentions[name] = true
	}
}

// document is the smallest piece of a resource file that kustomize reads in the same way when it stands alone.
type document struct {
	piece   string // its name in graph.pieces
	objects []object
}

// parseResources returns the documents of a resource file. A file with a List stays whole, because kustomize reads a
// List differently if it is the only document.
func (g *graph) parseResources(text []byte) (documents []document, err error) {
	if bytes.Count(text, []byte(konfig.ConfigAnnoDomain)) > bytes.Count(text, []byte(ChartAnnotation)) {
		return nil, errUncertain
	}
	pieces, nodes, err := splitDocuments(text)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(nodes, isList) {
		nodes, err = resource.NewFactory(nil).RNodesFromBytes(text)
		return []document{{g.addPiece(text), objectsOf(nodes)}}, err
	}
	for i, piece := range pieces {
		documents = append(documents, document{g.addPiece(piece), objectsOf(nodes[i : i+1])})
	}
	return documents, nil
}

func isList(n *yaml.RNode) bool { return strings.HasSuffix(n.GetKind(), "List") }

// separator matches the lines at which kustomize splits a file.
var separator = regexp.MustCompile(`\n---[ \t]*(#.*)?\n`)

// splitDocuments returns the text and the content of each document in a file that is not empty. All must
// be objects.
func splitDocuments(text []byte) (pieces [][]byte, nodes []*yaml.RNode, err error) {
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	start := 0
	for _, at := range append(separator.FindAllIndex(text, -1), []int{len(text) - 1, len(text)}) {
		piece := text[start : at[0]+1]
		start = at[1]
		reader := kio.ByteReader{
			Reader:                bytes.NewReader(piece),
			OmitReaderAnnotations: true,
			DisableUnwrapping:     true,
			AnchorsAweigh:         true,
		}
		found, err := reader.Read()
		if err != nil || len(found) > 1 || len(found) == 1 && found[0].YNode().Kind != yaml.MappingNode {
			return nil, nil, errUncertain
		}
		if len(found) == 1 {
			pieces, nodes = append(pieces, piece), append(nodes, found[0])
		}
	}
	return pieces, nodes, nil
}

func objectsOf(nodes []*yaml.RNode) (objects []object) {
	for _, n := range nodes {
		o := newObject(n.GetApiVersion(), n.GetKind(), n.GetName(), n.GetNamespace())
		o.isFromChart = n.GetAnnotations(ChartAnnotation)[ChartAnnotation] == "true"
		addMentions(o.mentions, "", n.YNode())
		objects = append(objects, o)
	}
	return objects
}
