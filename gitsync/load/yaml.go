package load

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// parseYAML returns all documents of a file. If one cannot be read, it reports that and goes on with the others.
func parseYAML(text []byte, p *problems) []*value {
	var documents []*value
	for _, d := range split(text) {
		documents = append(documents, d.withBreaks().parse(p)...)
	}
	return documents
}

// parse returns the values in a document, none if it is empty. If it is broken, it reports that.
func (d document) parse(p *problems) (values []*value) {
	decoder := yaml.NewDecoder(bytes.NewReader(d.text))
	for {
		var node yaml.Node
		err := decoder.Decode(&node)
		if errors.Is(err, io.EOF) {
			return values
		}
		if err != nil {
			at, message := d.syntaxProblem(err)
			p.lose(position{at.line + d.above, at.col}, "%s", message)
			return values
		}
		b := builder{document: d, problems: p, built: map[*yaml.Node]*value{}}
		if v := b.value(&node); v != nil {
			values = append(values, v)
		}
	}
}

// builder turns the nodes of one document into values. It resolves aliases and merge keys, and refuses everything that
// JSON cannot express.
type builder struct {
	document document
	problems *problems
	built    map[*yaml.Node]*value // the values of nodes with an anchor; nil while such a value is being built
	broken   bool                  // a problem was found that makes the document unusable
}

func (b *builder) at(n *yaml.Node) position {
	return position{b.document.line(n.Line) + b.document.above, n.Column}
}

// value returns nil for a document that holds nothing or cannot be used.
func (b *builder) value(n *yaml.Node) *value {
	if n.Kind != yaml.DocumentNode || len(n.Content) == 0 {
		return nil
	}
	v := b.build(n.Content[0], 1)
	if b.broken || v.form == formNull {
		return nil
	}
	return v
}

// build never returns nil.
func (b *builder) build(n *yaml.Node, depth int) *value {
	if b.broken {
		return &value{}
	}
	if n.Kind == yaml.AliasNode {
		return b.alias(n, depth)
	}
	if n.Anchor != "" {
		b.built[n] = nil
	}
	v := &value{position: b.at(n), size: len(n.Value) + valueCost}
	b.fill(v, n, depth)
	if n.Anchor != "" {
		b.built[n] = v
	}
	return b.bounded(v, v.position, depth)
}

func (b *builder) fill(v *value, n *yaml.Node, depth int) {
	if !b.tagged(n) {
		if n.Kind == yaml.ScalarNode {
			v.form = formText // otherwise its field would also be reported as missing
		}
		return
	}
	switch n.Kind {
	case yaml.ScalarNode:
		b.scalar(v, n)
	case yaml.SequenceNode:
		v.form, v.height = formList, 1
		b.sequence(v, n, depth)
	case yaml.MappingNode:
		v.form, v.height = formObject, 1
		b.mapping(v, n, depth)
	}
}

func (b *builder) alias(n *yaml.Node, depth int) *value {
	at := b.at(n)
	v := b.built[n.Alias]
	if v == nil {
		b.fail(at, "is an alias inside of its own anchor: write out what is meant")
		return &value{position: at}
	}
	return b.bounded(v, at, depth)
}

// limit returns the largest size that a value may have. Without aliases, no value is larger than twice its text.
func (b *builder) limit() int { return 2*len(b.document.text) + maxGrowth }

// bounded returns v. It reports a problem if v is nested too deeply, or too large with its aliases written out.
func (b *builder) bounded(v *value, at position, depth int) *value {
	switch {
	case depth+v.height-1 > maxNesting:
		b.fail(at, "is nested more than %d levels deep", maxNesting)
	case v.size > b.limit():
		b.fail(at, "grows by more than %d bytes when its aliases are written out", maxGrowth)
	}
	return v
}

// fail reports a problem that makes the document unusable. Only the first one is reported.
func (b *builder) fail(at position, format string, args ...any) {
	if !b.broken {
		b.broken = true
		b.problems.lose(at, format, args...)
	}
}

func (b *builder) sequence(v *value, n *yaml.Node, depth int) {
	if b.tooDeep(n, depth) {
		return
	}
	v.items = make([]*value, 0, len(n.Content))
	for _, child := range n.Content {
		v.adopt(b.build(child, depth+1))
		if b.bounded(v, v.position, depth); b.broken {
			return
		}
	}
}

func (b *builder) tooDeep(n *yaml.Node, depth int) bool {
	if depth > maxNesting {
		b.fail(b.at(n), "is nested more than %d levels deep", maxNesting)
	}
	return b.broken
}

// adopt appends an item, and updates the size and height of v.
func (v *value) adopt(item *value) {
	v.items = append(v.items, item)
	v.size += item.size
	v.height = max(v.height, item.height+1)
}

func (b *builder) mapping(v *value, n *yaml.Node, depth int) {
	if b.tooDeep(n, depth) {
		return
	}
	v.keys = make([]key, 0, len(n.Content)/2)
	v.items = make([]*value, 0, len(n.Content)/2)
	seen := make(map[string]position, len(n.Content)/2)
	var merges []*yaml.Node
	for i := 0; i+1 < len(n.Content); i += 2 {
		k, item := n.Content[i], n.Content[i+1]
		if k.Kind == yaml.ScalarNode && k.Tag == "!!merge" {
			merges = append(merges, item)
			continue
		}
		name, ok := b.key(k)
		if !ok {
			continue
		}
		at := b.at(k)
		if first, twice := seen[name]; twice {
			b.problems.at(at, "%s is set already at line %d: remove one of them", named(name), first.line)
			continue
		}
		seen[name] = at
		v.keys = append(v.keys, key{name: name, position: at})
		v.size += len(name)
		v.adopt(b.build(item, depth+1))
		if b.bounded(v, v.position, depth); b.broken {
			return
		}
	}
	for _, m := range merges {
		b.merge(v, m, seen, depth)
	}
}

// merge applies a merge key (<<) to v, adding only keys that v lacks. n is an alias of an object or a list of such
// aliases; in a list, the first object with a given key wins. seen holds the keys of v.
func (b *builder) merge(v *value, n *yaml.Node, seen map[string]position, depth int) {
	from := b.build(n, depth)
	if b.broken {
		return
	}
	sources := []*value{from}
	if from.form == formList {
		sources = from.items
	}
	for _, source := range sources {
		if source.form != formObject {
			b.problems.at(b.at(n), "a merge key takes an alias of an object, or a list of such aliases")
			return
		}
		for i, k := range source.keys {
			if _, has := seen[k.name]; has {
				continue
			}
			seen[k.name] = k.position
			v.keys = append(v.keys, k)
			v.size += len(k.name)
			v.adopt(source.items[i])
		}
		if b.bounded(v, v.position, depth); b.broken {
			return
		}
	}
}

// key returns the name of a key. It only accepts text, since JSON has no other keys.
func (b *builder) key(n *yaml.Node) (string, bool) {
	at := b.at(n)
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if n.Kind != yaml.ScalarNode {
		form := formObject
		if n.Kind == yaml.SequenceNode {
			form = formList
		}
		if looksLikeTemplate(lineOf(b.document.text, b.document.line(n.Line))) {
			b.fail(at, "looks like an unrendered template ({{ … }}): commit what the template renders to")
		} else {
			b.fail(at, "a key must be text, not %s", form)
		}
		return "", false
	}
	var v value
	if !b.tagged(n) {
		return "", false
	}
	b.scalar(&v, n)
	if v.form == formText {
		return b.problems.cleanKey(v.text, at), true
	}
	b.problems.at(at, "a key must be text, not %s: quote it", v.form)
	return "", false
}

// tagged reports whether a node's tag is acceptable. It refuses all tags, since they name types that JSON does not
// have, except for !!str, !!map and !!seq on values that have this type anyway.
func (b *builder) tagged(n *yaml.Node) bool {
	if n.Style&yaml.TaggedStyle == 0 {
		return true
	}
	plain := map[yaml.Kind]string{yaml.ScalarNode: "!!str", yaml.SequenceNode: "!!seq", yaml.MappingNode: "!!map"}
	if n.Tag == plain[n.Kind] {
		return true
	}
	if slices.Contains(standardTags, n.Tag) {
		const text = "the tag %s names a type that manifests do not have: put the value in quotes, without a tag"
		b.problems.at(b.at(n), text, n.Tag)
	} else {
		b.problems.at(b.at(n), notTag) // omit the tag: it may be a secret that begins with !
	}
	return false
}

const notTag = "begins with !, which YAML takes for a tag: put the value in quotes, without a tag"

// noAnchor does not name the alias, which may be a secret that begins with *.
const noAnchor = "begins with *, which YAML takes for an alias, " +
	"and nothing before it in this document has that anchor: put text in quotes"

// standardTags are the tags that YAML itself defines, in the parser's short form.
var standardTags = []string{
	"!!binary", "!!bool", "!!float", "!!int", "!!map", "!!merge", "!!null",
	"!!omap", "!!pairs", "!!seq", "!!set", "!!str", "!!timestamp", "!!value",
}

// quotedStyles are the styles of scalars that are always text.
const quotedStyles = yaml.SingleQuotedStyle | yaml.DoubleQuotedStyle |
	yaml.LiteralStyle | yaml.FoldedStyle | yaml.TaggedStyle

// scalar sets the form and text of v. Like kubectl, it follows YAML 1.1, where unquoted words such as yes and no are
// booleans.
func (b *builder) scalar(v *value, n *yaml.Node) {
	v.form, v.text = formText, n.Value
	if n.Style&quotedStyles != 0 {
		if strings.ContainsRune(n.Value, 0) {
			b.problems.at(b.at(n), "holds a NUL character: remove it")
			v.text = ""
		}
		return
	}
	switch n.Tag {
	case "!!null":
		v.form, v.text = formNull, ""
	case "!!bool":
		v.form, v.text = formBool, strings.ToLower(n.Value)
	case "!!int", "!!float":
		v.form = formNumber
	case "!!str":
		if truth, ok := words[n.Value]; ok {
			v.form = formBool
			v.text = truth
			v.word = true
		}
	}
}

// words maps the other words that are true or false in YAML 1.1 to "true" and "false".
var words = func() map[string]string {
	m := make(map[string]string)
	for truth, list := range map[string]string{"true": "y yes on", "false": "n no off"} {
		for _, word := range strings.Fields(list) {
			m[word] = truth
			m[strings.ToUpper(word)] = truth
			m[strings.ToUpper(word[:1])+word[1:]] = truth
		}
	}
	return m
}()
