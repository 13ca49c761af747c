package yamltree

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/apifield"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// ParseYAML returns all documents of a file. It reports a document that cannot be parsed, and continues with the next.
func ParseYAML(text []byte, p *Problems) []*Value {
	var documents []*Value
	for _, d := range Split(text) {
		documents = append(documents, d.withBreaksIndexed().parse(p)...)
	}
	return documents
}

// ParseCompose is like ParseYAML for a Compose file. There, words such as yes and no are text, and a value may have the
// tag !reset or !override.
func ParseCompose(text []byte, p *Problems) []*Value {
	var documents []*Value
	for _, d := range Split(text) {
		d.isCompose = true
		documents = append(documents, d.withBreaksIndexed().parse(p)...)
	}
	return documents
}

// parse returns the values in a document, or nil if the document is empty. It reports syntax errors to p.
func (d Section) parse(p *Problems) (values []*Value) {
	if isTooDense(d.Text, Position{Line: d.LinesBefore + 1, Column: 1}, p) {
		return nil
	}
	decoder := yaml.NewDecoder(bytes.NewReader(d.Text))
	for {
		var node yaml.Node
		err := decoder.Decode(&node)
		if errors.Is(err, io.EOF) {
			return values
		}
		if err != nil {
			code, pos, message := d.syntaxProblem(err)
			p.FailDocument(code, Position{Line: pos.Line + d.LinesBefore, Column: pos.Column}, "%s", message)
			return values
		}
		b := treeBuilder{document: d, problems: p, built: map[*yaml.Node]*Value{}}
		if v := b.root(&node); v != nil {
			values = append(values, v)
		}
	}
}

// treeBuilder turns the nodes of one document into values. It resolves aliases and merge keys, and rejects everything
// that JSON cannot express.
type treeBuilder struct {
	document Section
	problems *Problems
	built    map[*yaml.Node]*Value // the values of nodes with an anchor; nil while such a value is being built
	broken   bool                  // a problem was found that makes the document unusable
}

func (b *treeBuilder) positionOf(n *yaml.Node) Position {
	return Position{Line: b.document.line(n.Line) + b.document.LinesBefore, Column: n.Column}
}

// root returns nil for a document that holds nothing or cannot be used.
func (b *treeBuilder) root(n *yaml.Node) *Value {
	if n.Kind != yaml.DocumentNode || len(n.Content) == 0 {
		return nil
	}
	v := b.build(n.Content[0], 1)
	if b.broken || v.Type == Null {
		return nil
	}
	return v
}

// build converts a node into a Value. It never returns nil.
func (b *treeBuilder) build(n *yaml.Node, depth int) *Value {
	if b.broken {
		return &Value{}
	}
	if n.Kind == yaml.AliasNode {
		return b.resolveAlias(n, depth)
	}
	if n.Anchor != "" {
		b.built[n] = nil
	}
	v := &Value{Position: b.positionOf(n), Size: len(n.Value) + limits.ValueCost}
	b.fill(v, n, depth)
	if n.Anchor != "" {
		b.built[n] = v
	}
	return b.checkLimits(v, v.Position, depth)
}

func (b *treeBuilder) fill(v *Value, n *yaml.Node, depth int) {
	if b.document.isCompose && (n.Tag == "!reset" || n.Tag == "!override") {
		v.IsReset, v.IsOverride = n.Tag == "!reset", n.Tag == "!override"
		n = &yaml.Node{Kind: n.Kind, Style: n.Style &^ yaml.TaggedStyle, Value: n.Value, Content: n.Content}
		n.Tag = n.ShortTag()
	}
	if !b.acceptTag(n) {
		if n.Kind == yaml.ScalarNode {
			v.Type = String // otherwise the field would also be reported as missing
		}
		return
	}
	switch n.Kind {
	case yaml.ScalarNode:
		b.fillScalar(v, n)
	case yaml.SequenceNode:
		v.Type, v.height = List, 1
		b.fillSequence(v, n, depth)
	case yaml.MappingNode:
		v.Type, v.height = Object, 1
		b.fillMapping(v, n, depth)
	}
}

func (b *treeBuilder) resolveAlias(n *yaml.Node, depth int) *Value {
	pos := b.positionOf(n)
	v := b.built[n.Alias]
	if v == nil {
		b.fail(object.CodeSyntaxError, pos, "is an alias inside its own anchor: replace the alias with the value")
		return &Value{Position: pos}
	}
	b.countAlias(v, pos)
	return b.checkLimits(v, pos, depth)
}

// countAlias adds a value to Problems.AliasBytes. Merge keys copy while they are parsed, so the limit cannot wait.
func (b *treeBuilder) countAlias(v *Value, pos Position) {
	if b.problems.AliasBytes > limits.FileAliasBytes { // an earlier document has the problem
		b.broken, b.problems.Opaque = true, true
		return
	}
	b.problems.AliasBytes += v.Weight(limits.AliasValueCost)
	if b.problems.AliasBytes > limits.FileAliasBytes {
		b.fail(object.CodeLimitExceeded, pos,
			"the file grows by more than %d bytes when its aliases are expanded", limits.FileAliasBytes)
	}
}

// maxSize returns the largest size that a value may have. Without aliases, no value is larger than twice its text.
func (b *treeBuilder) maxSize() int { return 2*len(b.document.Text) + limits.AliasGrowth }

// checkLimits returns v. It reports a problem if v is nested too deeply, or too large with its aliases expanded.
func (b *treeBuilder) checkLimits(v *Value, pos Position, depth int) *Value {
	switch {
	case depth+v.height-1 > limits.Nesting:
		b.fail(object.CodeLimitExceeded, pos, "is nested more than %d levels deep", limits.Nesting)
	case v.Size > b.maxSize():
		b.fail(object.CodeLimitExceeded, pos,
			"grows by more than %d bytes when its aliases are expanded", limits.AliasGrowth)
	}
	return v
}

// fail reports a problem that makes the document unusable. Only the first one is reported.
func (b *treeBuilder) fail(code object.ProblemCode, pos Position, format string, args ...any) {
	if !b.broken {
		b.broken = true
		b.problems.FailDocument(code, pos, format, args...)
	}
}

func (b *treeBuilder) fillSequence(v *Value, n *yaml.Node, depth int) {
	if b.failIfTooDeep(n, depth) {
		return
	}
	v.Items = make([]*Value, 0, len(n.Content))
	for _, child := range n.Content {
		v.appendItem(b.build(child, depth+1))
		if b.checkLimits(v, v.Position, depth); b.broken {
			return
		}
	}
}

// failIfTooDeep marks the document as broken if n is nested too deeply. It returns true if the document is broken, for
// this or any other reason.
func (b *treeBuilder) failIfTooDeep(n *yaml.Node, depth int) bool {
	if depth > limits.Nesting {
		b.fail(object.CodeLimitExceeded, b.positionOf(n), "is nested more than %d levels deep", limits.Nesting)
	}
	return b.broken
}

// addKey appends a key, or reports it if it is among those seen in v.
func (v *Value) addKey(key Key, seen map[string]Position, p *Problems) bool {
	if first, duplicate := seen[key.Name]; duplicate {
		p.Addf(object.CodeSyntaxError, key.Position,
			"%s is already set at line %d: remove one of them", apifield.DescribeKey(key.Name), first.Line)
		return false
	}
	seen[key.Name] = key.Position
	v.Keys = append(v.Keys, key)
	return true
}

// appendItem appends an item, and updates the size and height of v.
func (v *Value) appendItem(item *Value) {
	v.Items = append(v.Items, item)
	v.Size += item.Size
	v.height = max(v.height, item.height+1)
}

func (b *treeBuilder) fillMapping(v *Value, n *yaml.Node, depth int) {
	if b.failIfTooDeep(n, depth) {
		return
	}
	v.Keys = make([]Key, 0, len(n.Content)/2)
	v.Items = make([]*Value, 0, len(n.Content)/2)
	seen := make(map[string]Position, len(n.Content)/2)
	var merges []*yaml.Node
	for i := 0; i+1 < len(n.Content); i += 2 {
		k, item := n.Content[i], n.Content[i+1]
		if k.Kind == yaml.ScalarNode && k.Tag == "!!merge" {
			merges = append(merges, item)
			continue
		}
		name, ok := b.keyName(k)
		if !ok {
			continue
		}
		if !v.addKey(Key{Name: name, Position: b.positionOf(k)}, seen, b.problems) {
			continue
		}
		v.Size += len(name)
		v.appendItem(b.build(item, depth+1))
		if b.checkLimits(v, v.Position, depth); b.broken {
			return
		}
	}
	for _, m := range merges {
		b.merge(v, m, seen, depth)
	}
}

// merge applies a merge key (<<) to v, adding only keys that v lacks. n is an alias of an object or a list of such
// aliases; in a list, the first object with a given key wins. seen holds the keys of v.
func (b *treeBuilder) merge(v *Value, n *yaml.Node, seen map[string]Position, depth int) {
	from := b.build(n, depth)
	if b.broken {
		return
	}
	sources := []*Value{from}
	if from.Type == List {
		sources = from.Items
	}
	for _, source := range sources {
		if source.Type != Object {
			b.problems.Addf(object.CodeSyntaxError, b.positionOf(n),
				"a merge key takes an alias of an object, or a list of such aliases")
			return
		}
		for i, k := range source.Keys {
			if _, has := seen[k.Name]; has {
				continue
			}
			seen[k.Name] = k.Position
			v.Keys = append(v.Keys, k)
			v.Size += len(k.Name)
			v.appendItem(source.Items[i])
		}
		if b.checkLimits(v, v.Position, depth); b.broken {
			return
		}
	}
}

// keyName returns the name of a key. It only accepts text, since JSON has no other keys.
func (b *treeBuilder) keyName(n *yaml.Node) (string, bool) {
	pos := b.positionOf(n)
	if n.Kind == yaml.AliasNode {
		n = n.Alias
		b.countAlias(&Value{Text: n.Value}, pos)
	}
	if n.Kind != yaml.ScalarNode {
		keyType := Object
		if n.Kind == yaml.SequenceNode {
			keyType = List
		}
		if looksLikeTemplate(LineOf(b.document.Text, b.document.line(n.Line))) {
			b.fail(object.CodeSyntaxError, pos,
				"looks like an unrendered template ({{ … }}): commit what the template renders to")
		} else {
			b.fail(object.CodeSyntaxError, pos, "a key must be text, not %s", keyType)
		}
		return "", false
	}
	var v Value
	if !b.acceptTag(n) {
		return "", false
	}
	b.fillScalar(&v, n)
	if v.Type == String {
		return b.problems.cleanKey(v.Text, pos), true
	}
	b.problems.Addf(object.CodeSyntaxError, pos, "a key must be text, not %s: quote it", v.Type)
	return "", false
}

// acceptTag reports whether a node's tag is acceptable. Only !!str, !!map and !!seq are accepted, and only on values
// that have that type anyway. For any other tag, it reports a problem.
func (b *treeBuilder) acceptTag(n *yaml.Node) bool {
	if n.Style&yaml.TaggedStyle == 0 {
		return true
	}
	plain := map[yaml.Kind]string{yaml.ScalarNode: "!!str", yaml.SequenceNode: "!!seq", yaml.MappingNode: "!!map"}
	if n.Tag == plain[n.Kind] {
		return true
	}
	if slices.Contains(standardTags, n.Tag) {
		const text = "the tag %s names a type that manifests do not have: put the value in quotes, without a tag"
		b.problems.Addf(object.CodeSyntaxError, b.positionOf(n), text, n.Tag)
	} else {
		// omit the tag: it may be a secret that begins with !
		b.problems.Addf(object.CodeSyntaxError, b.positionOf(n), unknownTagMessage)
	}
	return false
}

const unknownTagMessage = "begins with !, which YAML reads as a tag: put the value in quotes, without a tag"

// unknownAnchorMessage does not name the alias, which may be a secret that begins with *.
const unknownAnchorMessage = "begins with *, so YAML reads it as an alias, " +
	"but no such anchor is defined earlier in this document: if it is text, quote it"

// standardTags are the tags that YAML itself defines, in the parser's short form.
var standardTags = []string{
	"!!binary", "!!bool", "!!float", "!!int", "!!map", "!!merge", "!!null",
	"!!omap", "!!pairs", "!!seq", "!!set", "!!str", "!!timestamp", "!!value",
}
