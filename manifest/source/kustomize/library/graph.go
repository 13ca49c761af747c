package library

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"

	"sigs.k8s.io/kustomize/api/konfig"
	"sigs.k8s.io/kustomize/api/types"
)

// errUncertain means that only a build of everything at once is sure to give the right result.
var errUncertain = errors.New("the objects may depend on each other in unknown ways")

// graph says what each piece of a build depends on. It may have too many edges, but never too few: the result for a
// node is the same in any build that has everything that the node needs, directly or not.
type graph struct {
	files     files
	nodes     []*node               // in the order in which kustomize reads them
	objects   []*object             // the objects that the nodes declare
	documents map[string][]document // the resource files that have been parsed, by path
	pieces    map[string][]byte     // the documents as files of their own, by name
}

// node is a kustomization, or an entry in one of its lists: a document in resources, a generator, a patch.
type node struct {
	index   int                    // in graph.nodes
	layer   *layer                 // the kustomization with the entry; nil for the root, and for a set of other nodes
	addTo   func(k *Kustomization) // adds the entry to a copy of the kustomization
	self    *layer                 // set if the node is a kustomization
	objects int                    // how many objects it declares
	needs   []*node
}

// layer is one use of a kustomization. A base that two overlays use is two layers.
type layer struct {
	*Kustomization
	*node
	dir, file string
}

func newGraph(f files, dir string) (*graph, error) {
	g := &graph{files: f, documents: map[string][]document{}, pieces: map[string][]byte{}}
	root, err := g.addLayer(nil, dir, nil)
	if err != nil {
		return nil, err
	}
	if g.objects, err = g.accumulate(root, nil); err != nil {
		return nil, err
	}
	g.linkNames()
	return g, nil
}

// add adds an entry of a layer.
func (g *graph) add(l *layer, addTo func(k *Kustomization)) *node {
	n := &node{index: len(g.nodes), layer: l, addTo: addTo}
	if l != nil {
		n.needs = []*node{l.node}
	}
	g.nodes = append(g.nodes, n)
	return n
}

// addPiece makes a text available in every directory, under a name that no file in Git can have.
func (g *graph) addPiece(text []byte) (name string) {
	name = fmt.Sprint("\x00", len(g.pieces))
	g.pieces[name] = text
	return name
}

// addLayer reads the kustomization in a directory.
func (g *graph) addLayer(parent *layer, dir string, addTo func(k *Kustomization)) (*layer, error) {
	var found []string
	for _, name := range konfig.RecognizedKustomizationFileNames() {
		if _, ok := g.files.texts[resolve(dir, name)]; ok {
			found = append(found, resolve(dir, name))
		}
	}
	if len(found) != 1 || parent.isWithin(found[0]) {
		return nil, errUncertain
	}
	text := g.files.texts[found[0]]
	k, uses, _, err := Read(text)
	if err != nil || hasInternalAnnotation(text) || slices.ContainsFunc(uses, isUnusual) {
		return nil, errUncertain
	}
	if k.FixKustomization(); k.CheckEmpty() != nil || !isUnderstood(k) {
		return nil, errUncertain
	}
	l := &layer{Kustomization: k, node: g.add(parent, addTo)}
	l.dir, l.file, l.self = dir, found[0], l
	return l, nil
}

func resolve(dir, name string) string { return path.Join("/", dir, name)[1:] }

// isWithin reports whether a file is that of the layer, or of one that includes it.
func (l *layer) isWithin(file string) bool {
	return l != nil && (l.file == file || l.layer.isWithin(file))
}

// isUnusual reports whether a path is absolute, or treats a kustomization as a plain file.
func isUnusual(use Use) bool {
	return path.IsAbs(use.Path) || slices.Contains(konfig.RecognizedKustomizationFileNames(), path.Base(use.Path))
}

// hasInternalAnnotation reports whether a text may touch the annotations in which kustomize keeps its own state.
func hasInternalAnnotation(text []byte) bool {
	return bytes.Contains(text, []byte(konfig.ConfigAnnoDomain))
}

// isUnderstood reports whether a kustomization has only fields whose effects the graph describes.
func isUnderstood(k *Kustomization) bool {
	others := len(k.OpenAPI) + len(k.Vars) + len(k.Crds) + len(k.Configurations) + len(k.BuildMetadata) +
		len(k.Generators) + len(k.Transformers) + len(k.Validators) + len(k.HelmCharts)
	hasFields := func(l types.Label) bool { return len(l.FieldSpecs) > 0 }
	return others == 0 && k.SortOptions == nil && !slices.ContainsFunc(k.Labels, hasFields)
}

// withoutEntries returns a copy of the kustomization without the entries that are nodes.
func (l *layer) withoutEntries() *Kustomization {
	k := *l.Kustomization
	k.Resources, k.Components = nil, nil
	k.ConfigMapGenerator, k.SecretGenerator = nil, nil
	k.Patches, k.PatchesStrategicMerge, k.PatchesJson6902 = nil, nil, nil
	k.Replicas, k.Replacements = nil, nil
	k.MetaData = &types.ObjectMeta{} // kustomize refuses a file without any field
	return &k
}

// accumulate adds the nodes of a layer in kustomize's order, and returns its objects. A component starts with the
// objects of its parent.
func (g *graph) accumulate(l *layer, objects []*object) ([]*object, error) {
	for _, name := range l.Resources {
		more, err := g.addResource(l, name)
		if err != nil {
			return nil, err
		}
		objects = append(objects, more...)
	}
	objects = g.addGenerators(l, objects)
	for _, name := range l.Components {
		addTo := func(k *Kustomization) { k.Components = append(k.Components, name) }
		component, err := g.addLayer(l, resolve(l.dir, name), addTo)
		if err != nil {
			return nil, err
		}
		if objects, err = g.accumulate(component, objects); err != nil {
			return nil, err
		}
	}
	for _, o := range objects {
		o.transform(l)
	}
	return objects, g.addChanges(l, objects)
}

// addResource adds the documents of a file, or the kustomization in a directory.
func (g *graph) addResource(l *layer, name string) (objects []*object, err error) {
	addTo := func(name string) func(k *Kustomization) {
		return func(k *Kustomization) { k.Resources = append(k.Resources, name) }
	}
	file := resolve(l.dir, name)
	text, isFile := g.files.texts[file]
	if !isFile {
		base, err := g.addLayer(l, file, addTo(name))
		if err != nil {
			return nil, err
		}
		return g.accumulate(base, nil)
	}
	if g.documents[file] == nil {
		if g.documents[file], err = g.parseResources(text); err != nil {
			return nil, err
		}
	}
	for _, d := range g.documents[file] {
		n := g.add(l, addTo(d.piece))
		for _, written := range d.objects {
			objects = append(objects, written.declaredBy(n))
		}
	}
	return objects, nil
}

// addGenerators appends an object for each generator. A generator and the objects of the same name need each other,
// because it may merge with one of them.
func (g *graph) addGenerators(l *layer, objects []*object) []*object {
	if len(l.ConfigMapGenerator)+len(l.SecretGenerator) == 0 {
		return objects
	}
	index := indexByName(objects)
	add := func(kind string, args types.GeneratorArgs, addTo func(k *Kustomization)) {
		o := newObject("v1", kind, args.Name, args.Namespace).declaredBy(g.add(l, addTo))
		o.mayVanish = args.Behavior != ""
		for _, other := range index.named(kind, args.Name) {
			o.need(other.node)
			other.need(o.node)
		}
		index[args.Name] = append(index[args.Name], o)
		objects = append(objects, o)
	}
	for _, args := range l.ConfigMapGenerator {
		add("ConfigMap", args.GeneratorArgs, func(k *Kustomization) {
			k.ConfigMapGenerator = append(k.ConfigMapGenerator, args)
		})
	}
	for _, args := range l.SecretGenerator {
		add("Secret", args.GeneratorArgs, func(k *Kustomization) {
			k.SecretGenerator = append(k.SecretGenerator, args)
		})
	}
	return objects
}

func (n *node) need(other *node) { n.needs = append(n.needs, other) }

// transform records what a layer does to all of its objects.
func (o *object) transform(l *layer) {
	o.need(l.node)
	if l.Namespace != "" {
		o.layerNamespace = l.Namespace
		o.mentions[l.Namespace] = true
		if o.kind == types.NamespaceKind {
			o.rename(l.Namespace)
		}
	}
	o.rename(l.NamePrefix + o.name())
	o.rename(o.name() + l.NameSuffix)
	for key, value := range l.CommonAnnotations {
		if isReference(key) {
			o.mentions[value] = true
		}
	}
}

// nameIndex holds objects under each name that they have had.
type nameIndex map[string][]*object

func indexByName(objects []*object) nameIndex {
	index := nameIndex{}
	for _, o := range objects {
		for _, name := range o.names {
			index[name] = append(index[name], o)
		}
	}
	return index
}

// named returns the objects of a kind that have had a name. An empty kind stands for all kinds.
func (index nameIndex) named(kind, name string) []*object {
	return slices.DeleteFunc(slices.Clone(index[name]), func(o *object) bool { return kind != "" && o.kind != kind })
}
