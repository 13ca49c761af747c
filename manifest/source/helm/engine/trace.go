package engine

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
)

// Helm returns only text. So the origin of a field is a guess: a value with the same text and a fitting name, or else
// the line of the template that has the field's key.

// maxCandidates limits the values that are compared with one field.
const maxCandidates = 100

// tracer finds the origins of fields.
type tracer struct {
	*renderer
	scalars map[string][]*scalar // by text; those of later layers come first
	origins []job.Position
	decode  bool // the document is a Secret
}

// scalar is a value in a layer.
type scalar struct {
	job.ValuePath
	origin job.Position // 0 until a field uses it
}

// walkScalars calls visit for each scalar in v, in a fixed order. visit must not keep the path.
func walkScalars(v any, path []string, visit func(path []string, text string)) {
	switch v := v.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			walkScalars(v[key], append(path, key), visit)
		}
	case []any:
		for i, item := range v {
			walkScalars(item, append(path, strconv.Itoa(i)), visit)
		}
	case float64:
		visit(path, strconv.FormatFloat(v, 'f', -1, 64))
	case nil:
	default:
		visit(path, fmt.Sprint(v))
	}
}

// trace sets Response.Documents and Response.Values.
func (r *renderer) trace(documents []document) {
	t := &tracer{renderer: r, scalars: map[string][]*scalar{}}
	seen := map[string]bool{}
	for layer := len(r.Layers) - 1; layer >= -1; layer-- {
		walkScalars(r.layers[layer], nil, func(path []string, text string) {
			if key := strings.Join(path, "\n"); !seen[key] {
				seen[key] = true
				if text != "" && len(t.scalars[text]) < maxCandidates {
					value := job.ValuePath{Layer: layer, Path: slices.Clone(path)}
					t.scalars[text] = append(t.scalars[text], &scalar{ValuePath: value})
				}
			}
		})
	}
	outlines := map[string]*outline{}
	for _, d := range documents {
		name := d.Template.Name
		if outlines[name] == nil {
			outlines[name] = parseOutline(r.files[name].text)
		}
		t.origins, t.decode = nil, d.Secret != ""
		t.walk(d.value, nil, outlines[name].child("", d.value), outlines[name])
		d.Origins = t.origins
		r.Documents = append(r.Documents, d.Document)
	}
}

// walk appends the origins of v. own is its outline, or nil; above is the outline of the innermost enclosing value.
func (t *tracer) walk(v any, path []string, own, above *outline) {
	nearest, children := above, &outline{}
	if own != nil {
		nearest, children = own, own
	}
	index := len(t.origins)
	t.origins = append(t.origins, job.Position(nearest.line))
	switch v := v.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			t.walk(v[key], append(path, key), children.child(key, v[key]), nearest)
		}
	case []any:
		for i, item := range v {
			t.walk(item, append(path, strconv.Itoa(i)), children.child("", item), nearest)
		}
	case string, json.Number, bool:
		if text := fmt.Sprint(v); own == nil || !own.isLiteral(text) {
			t.traceScalar(index, text, path, nearest)
		}
		return
	}
	// An object or a list that is not in the template comes from where its content does.
	if len(path) > 0 && len(children.children) == 0 && index+1 < len(t.origins) && t.origins[index+1] < 0 {
		t.origins[index] = t.origins[index+1]
	}
}

func (t *tracer) traceScalar(index int, text string, path []string, o *outline) {
	if decoded, err := base64.StdEncoding.DecodeString(text); t.decode && path[0] == "data" && err == nil {
		text = string(decoded)
	}
	var best *scalar
	bestScore := 0
	consider := func(text string, bonus int) {
		for _, s := range t.scalars[text] {
			if score := t.score(s, text, path, o); score > 0 && score+bonus > bestScore {
				best, bestScore = s, score+bonus
			}
		}
	}
	consider(text, 4)
	const maxText = 300 // a longer text is a file, and has too many parts
	if len(text) < maxText {
		for _, part := range slices.Backward(strings.FieldsFunc(text, isDelimiter)) { // the tag before the image
			consider(part, 0)
		}
	}
	if best == nil {
		return
	}
	if best.origin == 0 {
		t.Values = append(t.Values, best.ValuePath)
		best.origin = job.Position(-len(t.Values))
	}
	t.origins[index] = best.origin
}

func isDelimiter(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(":=@,", r) }

// score says how likely a value with the right text has become a field. It is 0 if that would be a coincidence.
func (t *tracer) score(s *scalar, text string, path []string, o *outline) (score int) {
	for i := 1; i <= min(len(path), len(s.Path)) && path[len(path)-i] == s.Path[len(s.Path)-i]; i++ {
		score += 2
	}
	template := o.rest + o.actions
	for i := range s.Path {
		if strings.Contains(template, "."+strings.Join(s.Path[i:], ".")) {
			score += 4 * (len(s.Path) - i)
			break
		}
	}
	if s.Layer < 0 {
		if score < 4 { // a chart has many defaults, and most are not used
			return 0
		}
		return score
	}
	const minText, stem = 3, 4
	name, field := strings.ToLower(s.Path[len(s.Path)-1]), strings.ToLower(path[len(path)-1])
	isDistinct := len(text) >= minText && text != "true" && text != "false"
	if isDistinct || strings.Contains(name, field[:min(stem, len(field))]) {
		score++
	}
	if score > 0 {
		score += 8 // the release's own values are what its author looks for
	}
	return score
}
