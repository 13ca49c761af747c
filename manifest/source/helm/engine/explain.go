package engine

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	chart "helm.sh/helm/v4/pkg/chart/v2"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
)

// maxMessage limits a message from a chart, in bytes. Some charts print pages of advice.
const maxMessage = 600

var (
	lineInError     = regexp.MustCompile(`yaml: (?:unmarshal errors:\s+)?line (\d+):`)
	fileInError     = regexp.MustCompile(`^cannot load (\S+): `)
	placeInError    = regexp.MustCompile(`([^\s(]+?):(\d+)`)
	actionInError   = regexp.MustCompile(`(?s)^.*executing "[^"]*" at <(.*?)>:\s*(.*)$`)
	messageInError  = regexp.MustCompile(`(?s)^(execution|parse) error at \(.*?\): (.*)$`)
	valueInTemplate = regexp.MustCompile(`\.Values((?:\.\w+)+)`)
	keyInOutput     = regexp.MustCompile(`^\s*(?:- )?[\w./-]+:`)
	word            = regexp.MustCompile(`[\pL\pN_]+`)
)

// yamlLine returns the line of a syntax error, or 0.
func yamlLine(err error) int {
	match := lineInError.FindStringSubmatch(err.Error())
	if match == nil {
		return 0
	}
	line, _ := strconv.Atoi(match[1])
	return line
}

// explainLoad returns the problem for a chart that Helm cannot load. No values have been read yet.
func (r *renderer) explainLoad(err error) []job.Problem {
	problems := failf(object.CodeInvalidFile, "the chart is invalid: %s", err)
	name := "Chart.yaml"
	if match := fileInError.FindStringSubmatch(err.Error()); match != nil {
		name = match[1]
		if line := yamlLine(err); line > 0 { // the parser's message may quote a value
			problems = failf(object.CodeSyntaxError, "is not valid YAML")
			problems[0].Line = line
		}
	} else if !strings.HasPrefix(err.Error(), "validation:") {
		return problems
	}
	file := slices.IndexFunc(r.Files, func(f job.File) bool { return f.Name == name })
	problems[0].Template, problems[0].InChart = job.Template{Name: name, File: file}, true
	return problems
}

// explainRender returns the problem for a template that has failed.
func (r *renderer) explainRender(err error) *job.Problem {
	text := err.Error()
	p := &job.Problem{Code: object.CodeInvalidValue, Message: text}
	places := placeInError.FindAllStringSubmatch(text, -1)
	action := ""
	if match := messageInError.FindStringSubmatch(text); match != nil {
		p.Message, places = match[2], places[:min(1, len(places))]
		if match[1] == "parse" {
			p.Code, p.InChart = object.CodeSyntaxError, true
		} else if !r.hasFailed {
			p.Code = object.CodeMissingField
		}
	} else if match := actionInError.FindStringSubmatch(text); match != nil {
		action, p.Message = match[1], "cannot evaluate "+match[1]+": "+match[2]
	}
	for _, place := range places { // the innermost one counts
		if file, ok := r.files[place[1]]; ok {
			p.Template = file.Template
			p.Line, _ = strconv.Atoi(place[2])
		}
	}
	p.Message = r.conceal(p.Message)
	p.Value = r.valueIn(p.Template.Name, action+" "+r.lineOf(p.Template.Name, p.Line))
	return p
}

// explainOutput returns the problem for a template whose output is not an object in YAML.
func (r *renderer) explainOutput(name, text string, err error) *job.Problem {
	p := &job.Problem{Code: object.CodeSyntaxError, Template: r.files[name].Template}
	p.Message = "the template's output is not valid YAML: check the indentation and quoting of the values in it"
	if errors.Is(err, errNotObject) {
		p.Message = "the template's output is not an object with apiVersion and kind"
	}
	lines := strings.Split(strings.TrimLeft(text, " \t\r\n"), "\n")
	for i := min(yamlLine(err), len(lines)) - 1; i >= 0 && p.Line == 0; i-- {
		key := keyInOutput.FindString(lines[i])
		if before, _, ok := strings.Cut("\n"+r.files[name].text, "\n"+key); ok && key != "" {
			p.Line = 1 + strings.Count(before, "\n")
		}
	}
	p.Value = r.valueIn(name, r.lineOf(name, p.Line))
	return p
}

func (r *renderer) lineOf(template string, line int) string {
	if lines := strings.Split(r.files[template].text, "\n"); line > 0 && line <= len(lines) {
		return lines[line-1]
	}
	return ""
}

// valueIn returns the first value that a part of a template mentions, or else the release's values as a whole.
func (r *renderer) valueIn(template, text string) *job.ValuePath {
	var path []string
	chartPath, _, _ := strings.Cut(template, "/templates/")
	if match := valueInTemplate.FindStringSubmatch(text); match != nil {
		path = append(strings.Split(chartPath, "/charts/")[1:], strings.Split(match[1][1:], ".")...)
	}
	return r.locate(path)
}

// locate returns the layer that has most of a path. It returns nil if the release has no values.
func (r *renderer) locate(path []string) (best *job.ValuePath) {
	deepest := 0
	for i := range r.Layers {
		if depth := depthIn(r.layers[i], path); depth >= deepest && r.layers[i] != nil {
			best, deepest = &job.ValuePath{Layer: i, Path: path}, depth
		}
	}
	return best
}

// depthIn returns the length of the longest prefix of a path that exists in v.
func depthIn(v any, path []string) int {
	for depth, step := range path {
		fields, _ := v.(map[string]any)
		next, ok := fields[step]
		if items, isList := v.([]any); isList {
			if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(items) {
				next, ok = items[i], true
			}
		}
		if !ok {
			return depth
		}
		v = next
	}
	return len(path)
}

// libraryWords are the words in the errors of Go's templates and of Helm.
const libraryWords = `a after an and are arg args argument arguments associated at bad be boolean bool but call calling
can cannot character clause command comparison convert defined during empty end EOF entry error evaluate evaluating
execute execution expected failed field float64 for found func function give got handle has have illegal in incompatible
index int int64 integer interface invalid is it iterate key len list map method mismatch missing must name nested nil
no non not number of on operand out over parse pointer quoted range reference reflect rendering should slice string
syntax t table template the to too tpl type types unable unclosed undefined unexpected unterminated untyped value
variable want with wrong zero action gotpl 0 1 2 3`

// conceal returns a message without the release's values. A template can transform a value before it fails. So only
// the words remain that the chart or the libraries contain.
func (r *renderer) conceal(message string) string {
	var all strings.Builder
	all.WriteString(libraryWords)
	for _, file := range r.files {
		all.WriteString(" " + file.Name + " " + file.text)
	}
	writeChartNames(&all, r.chart)
	public, hidden := all.String(), map[string]bool{}
	walkScalars(r.values, nil, func(path []string, text string) {
		if text != "" && (redact.IsSecret(path[len(path)-1], text) || !strings.Contains(public, text)) {
			hidden[text] = true
		}
	})
	longestFirst := func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) }
	for _, text := range slices.SortedFunc(maps.Keys(hidden), longestFirst) {
		if len(text) > 3 || !word.MatchString(text) {
			message = strings.ReplaceAll(message, text, "…")
		}
	}
	known := map[string]bool{}
	for _, w := range word.FindAllString(strings.ReplaceAll(public, `\n`, " "), -1) {
		known[w] = !hidden[w]
	}
	message = word.ReplaceAllStringFunc(message, func(w string) string {
		if known[w] {
			return w
		}
		return "…"
	})
	message = strings.Join(strings.Fields(message), " ")
	return display.Printable(strings.ToValidUTF8(message[:min(len(message), maxMessage)], ""))
}

func writeChartNames(b *strings.Builder, c *chart.Chart) {
	b.WriteString(" " + c.Name())
	for _, dependency := range c.Dependencies() {
		writeChartNames(b, dependency)
	}
}
