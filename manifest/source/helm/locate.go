package helm

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// The line of a rendered value packs the number of its document, counted from 1, and its job.Origin.
const documentShift = 32

// rendering implements source.Renderer for a release.
type rendering struct {
	at        source.Place
	response  *job.Response
	keyless   *job.Response  // keeps the response without a key in Source.responses
	values    []source.Place // for Response.Values; zero if a value is not in the loaded repository
	templates []string       // for Response.Documents; "" if a template is not in the loaded repository
	sopsFiles []string
}

// Root returns the file that declares the release.
func (r *rendering) Root() string { return r.at.Path }

// IsEncrypted implements source.Renderer.
func (r *rendering) IsEncrypted(path string) bool { return slices.Contains(r.sopsFiles, path) }

func (r *rendering) unpack(line int) (document int, origin job.Position, ok bool) {
	document = line>>documentShift - 1
	return document, job.Position(line), document >= 0 && document < len(r.templates)
}

// Locate returns the value in Git, or else the line of a template in Git, or else the release.
func (r *rendering) Locate(pos yamltree.Position) source.Place {
	switch document, origin, ok := r.unpack(pos.Line); {
	case ok && origin < 0:
		return cmp.Or(r.values[-origin-1], r.at)
	case ok && r.templates[document] != "":
		return source.Place{Path: r.templates[document], Position: yamltree.Position{Line: int(origin), Column: 1}}
	}
	return r.at
}

// Template implements source.Templater.
func (r *rendering) Template(pos yamltree.Position) string {
	document, origin, ok := r.unpack(pos.Line)
	if !ok || origin > 0 && r.templates[document] != "" {
		return ""
	}
	name := cmp.Or(r.templates[document], display.Printable(r.response.Documents[document].Template.Name))
	if origin > 0 {
		name += ":" + strconv.Itoa(int(origin))
	}
	return name
}

// parser returns the function that parses a document and gives its values their positions.
func (r *rendering) parser(document int) func([]byte, *yamltree.Problems) []*yamltree.Value {
	return func(text []byte, p *yamltree.Problems) []*yamltree.Value {
		origins := r.response.Documents[document].Origins
		position := func(origin job.Position) yamltree.Position {
			line := (document+1)<<documentShift | int(uint32(origin))
			return yamltree.Position{Line: line, Column: r.Locate(yamltree.Position{Line: line}).Column}
		}
		var found yamltree.Problems
		values := yamltree.ParseJSON(text, &found)
		for _, problem := range found.List {
			p.FailDocument(problem.Code, position(origins[0]), "%s", problem.Message)
		}
		if len(found.List) > 0 {
			return nil
		}
		var assign func(v *yamltree.Value)
		assign = func(v *yamltree.Value) {
			v.Position, origins = position(origins[0]), origins[1:]
			for i, item := range v.Items {
				if assign(item); v.Type == yamltree.Object {
					v.Keys[i].Position = item.Position
				}
			}
		}
		assign(values[0])
		return values
	}
}

// locator finds the places of what a response refers to.
type locator struct {
	*unit
	parsed map[int][]*yamltree.Value // the documents of unit.texts
}

func (l locator) rendering(response *job.Response) rendering {
	r := rendering{at: l.release.At, response: response}
	for _, value := range response.Values {
		r.values = append(r.values, l.value(value))
	}
	for _, document := range response.Documents {
		r.templates = append(r.templates, l.template(document.Template))
	}
	for _, file := range l.encrypted {
		r.sopsFiles = append(r.sopsFiles, file.Path)
	}
	return r
}

// template returns the path of a template, or "" if it is not a file of the loaded repository.
func (l locator) template(t job.Template) string {
	if t.Name == "" || t.File < 0 || !l.isOwn(l.files[t.File].repository) {
		return ""
	}
	return l.files[t.File].displayPath()
}

// value returns the place of a value, or of the innermost enclosing one. It is zero for a default that is not in Git.
func (l locator) value(value job.ValuePath) source.Place {
	if value.Layer < 0 {
		i := slices.IndexFunc(l.files, func(file input) bool { return file.name == "values.yaml" })
		if i < 0 || !l.isOwn(l.files[i].repository) {
			return source.Place{}
		}
		return l.inFile(l.files[i], value)
	}
	layer := l.layers[value.Layer]
	switch {
	case layer.file != nil && l.isOwn(layer.file.repository):
		return l.inFile(*layer.file, value)
	case layer.fragment.Value == nil:
		return layer.fragment.Locate(yamltree.Start())
	}
	_, pos, _ := layer.fragment.Value.Follow(value.Path)
	return layer.fragment.Locate(pos)
}

func (l locator) inFile(file input, value job.ValuePath) source.Place {
	documents, ok := l.parsed[value.Layer]
	if !ok {
		documents = yamltree.ParseYAML(l.texts[value.Layer], new(yamltree.Problems))
		l.parsed[value.Layer] = documents
	}
	place, deepest := source.StartOf(file.displayPath()), 0
	for _, document := range documents {
		if _, pos, depth := document.Follow(value.Path); depth >= deepest {
			place.Position, deepest = pos, depth
		}
	}
	return place
}

// problem returns a problem at the line that a user should edit. Its message names the template.
func (l locator) problem(p job.Problem) object.Problem {
	at, template := l.release.At, l.template(p.Template)
	if p.InChart && template != "" {
		at = source.Place{Path: template, Position: yamltree.Position{Line: max(1, p.Line), Column: 1}}
		return at.Problem(p.Code, "%s", p.Message)
	}
	if p.Value != nil {
		at = cmp.Or(l.value(*p.Value), at)
	}
	where := cmp.Or(template, display.Printable(p.Template.Name))
	if p.Line > 0 {
		where += ":" + strconv.Itoa(p.Line)
	}
	return at.Problem(p.Code, "%s", p.Message).InTemplate(where)
}
