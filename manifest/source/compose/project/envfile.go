package project

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/dotenv"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// rawFormat is the format of an env_file whose values have neither quotes nor variables.
const rawFormat = "raw"

// variables are the result of reading env files.
type variables map[string]variable

func (vs variables) lookup(name string) (variable, bool) {
	v, ok := vs[name]
	return v, ok
}

// statement matches what an env file defines at a time: a line, or more if a quoted value spans them. The groups are
// the name and the value.
var statement = sync.OnceValue(func() *regexp.Regexp {
	const value = `"(?:[^"\\]|\\(?s:.))*"|'(?:[^'\\]|\\(?s:.))*'|.*`
	return regexp.MustCompile(`^(?:#.*|([^=:\n]*)(?:[=:][ \t]*(` + value + `))?).*\n?`)
})

// laterAssignment matches a line after the first that looks like another variable, rather than like base64.
var laterAssignment = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\n\s*\w+=[^=\s]`) })

// OneLinePerVariable rewrites an env file for sops, which knows neither indentation nor values of several lines. Line
// numbers stay. After a forgotten quote, it joins nothing: a password could become part of a readable value.
func OneLinePerVariable(text string) string {
	var b strings.Builder
	for text = strings.TrimLeft(text, " \t"); text != ""; text = strings.TrimLeft(text, " \t") {
		lines := statement().FindString(text)
		if laterAssignment().MatchString(lines) {
			lines = strings.SplitAfterN(lines, "\n", 2)[0]
		}
		b.WriteString(strings.NewReplacer("\r\n", `\n`, "\n", `\n`).Replace(strings.TrimSuffix(lines, "\n")))
		b.WriteString(strings.Repeat("\n", strings.Count(lines, "\n")))
		text = text[len(lines):]
	}
	return b.String()
}

// envFile is a file of NAME=VALUE lines that is being read.
type envFile struct {
	name, format string
	into         variables
	outer        variables // they take precedence in the file's own interpolation
	hasLabels    bool      // it is a label_file
	plainPath    string    // see Variable.PlainFile
}

// readEnvFile adds the variables of a file to f.into. The error may be a *source.PathError.
func (r *reader) readEnvFile(ctx context.Context, f envFile) error {
	if !f.hasLabels && r.choice.Preview != nil { // any other file is meant for production
		f.name = r.chosenEnvFile()
	}
	isFirstUse := !slices.Contains(r.VariableFiles, f.name)
	if !f.hasLabels {
		r.VariableFiles = append(r.VariableFiles, f.name)
	}
	content, file, err := r.readAs(ctx, f.name, encrypted.Env)
	if err != nil {
		return err
	}
	if file != nil && f.format != rawFormat {
		file = file.Parsed("Compose", ParseDecrypted)
	}
	if file != nil && isFirstUse {
		r.Notes = append(r.Notes, source.EncryptedFile{File: file, Path: r.displayPath(f.name)}.Notes()...)
	}
	r.addEncrypted(f.name, file)
	text := strings.TrimPrefix(string(content), string(yamltree.ByteOrderMark))
	at := source.Place{Path: r.displayPath(f.name), Position: yamltree.Start()}
	if file == nil {
		f.plainPath = at.Path
	}
	if !utf8.ValidString(text) {
		r.addProblem(at.Problem(object.CodeInvalidCharacter, "is not UTF-8 text: save it as UTF-8"))
		return nil
	}
	if endsLinesWithCR(text) {
		const message = "ends its lines with CR alone, so Compose reads them as one: save it with LF or CRLF"
		r.addProblem(at.Problem(object.CodeInvalidCharacter, message))
		return nil
	}
	r.spend(at, len(text)/bytesPerValue)
	for text != "" && r.spend(at, 1) {
		text = strings.TrimLeft(text, " \t\r")
		size := f.define(r, text, at)
		at.Line += strings.Count(text[:size], "\n")
		text = text[size:]
	}
	return nil
}

// endsLinesWithCR reports whether a text has several lines that only carriage returns separate.
func endsLinesWithCR(text string) bool {
	text = strings.TrimSpace(text)
	return strings.Contains(text, "\r") && !strings.Contains(text, "\n")
}

// define handles the first statement of text, and returns its length.
func (f envFile) define(r *reader, text string, at source.Place) int {
	if f.format == rawFormat {
		line, _, _ := strings.Cut(text, "\n")
		name, value, hasValue := strings.Cut(strings.TrimSuffix(line, "\r"), "=")
		if v, isSet := f.outer[name]; !hasValue && isSet {
			f.into[name] = v
		} else if hasValue && !strings.HasPrefix(name, "#") {
			f.into[name] = variable{value: value, places: []source.Place{at}}
			r.defined[at] = Variable{name, value, f.plainPath}
		}
		return min(len(text), len(line)+1)
	}
	match := statement().FindStringSubmatch(text)
	e := expansion{lookup: f.lookup}
	err := e.expand(templateOf(match[2]), 0)
	if err == nil && r.spend(at, e.text.Len()/bytesPerValue) {
		err = f.parse(r, match[0], &e, at)
	}
	if err != nil {
		r.addProblem(at.Problem(object.CodeSyntaxError, "%s", err))
	}
	return len(match[0])
}

func (f envFile) lookup(name string) (variable, bool) {
	if v, ok := f.outer[name]; ok {
		return v, true
	}
	return f.into.lookup(name)
}

// parse defines the variable of a statement. e is the expansion of its value.
func (f envFile) parse(r *reader, text string, e *expansion, at source.Place) error {
	v := e.result()
	v.places = append([]source.Place{at}, v.places...)
	for _, m := range e.missing {
		v.unset = appendNew(v.unset, []object.Problem{unsetInEnvFile(m, at)})
	}
	parsed, err := dotenv.UnmarshalWithLookup(strings.TrimSuffix(text, "\n")+"\n", func(name string) (string, bool) {
		found, ok := f.lookup(name)
		return found.value, ok
	})
	if err != nil && len(e.missing) > 0 { // ${NAME:?}
		return errors.New(v.unset[len(v.unset)-1].Message)
	}
	if err != nil && strings.HasPrefix(text, string(yamltree.ByteOrderMark)) { // as when two files were joined
		return errors.New("begins with an invisible byte order mark (U+FEFF): remove it")
	}
	if err != nil {
		return errors.New("is not a line of the form NAME=VALUE: check its name and its quotes")
	}
	for name, value := range parsed {
		v.value = value
		f.into[name], r.defined[at] = v, Variable{name, value, f.plainPath}
	}
	return nil
}

// templateOf returns the part of a value in which Compose looks for variables.
func templateOf(value string) string {
	switch {
	case strings.HasPrefix(value, "'"):
		return ""
	case strings.HasPrefix(value, `"`):
		return strings.NewReplacer(`\\`, `\`, `\$`, "$$").Replace(value)
	}
	value, _, _ = strings.Cut(value, " #")
	return value
}

// unsetInEnvFile names a variable only if it has braces. Otherwise it is probably the end of a password.
func unsetInEnvFile(m missing, at source.Place) object.Problem {
	if !m.isBraced {
		const text = "the $ in this value begins a variable that is not set: " +
			"if it is text, put the value in single quotes"
		return at.Problem(object.CodeUndeclaredReference, text)
	}
	problem := at.Problem(object.CodeUndeclaredReference, "variable %s is not set: set it above this line", m.name)
	problem.Subject = "variable " + m.name
	return problem
}

// ParseDecrypted removes the quotes of a decrypted value. It refuses variables: the placeholder would not change with
// them, so neither a plan nor the service would see the change.
func ParseDecrypted(value string) (string, error) {
	e := expansion{lookup: func(string) (variable, bool) { return variable{value: "set"}, true }}
	if err := e.expand(templateOf(strings.TrimLeft(value, " \t")), 0); err != nil || len(e.used) > 0 {
		return "", errors.New("an encrypted value cannot use variables: run `mainstay secret edit` on the file, and " +
			"put the value in single quotes if its $ is text; otherwise combine the variables in the Compose file")
	}
	parsed, err := dotenv.UnmarshalWithLookup("VALUE="+value+"\n", nil)
	if err != nil {
		return "", errors.New("the quotes of this value do not match: run `mainstay secret edit` on the file")
	}
	return parsed["VALUE"], nil
}

// addEnvFiles adds the entries of env_file and label_file to a service's environment and labels.
func (r *reader) addEnvFiles(ctx context.Context, name string, service *node) {
	key, outer := Key{"services", name}, variables{}
	for name, n := range service.get("environment").fieldsOrNil() {
		if n.scalar != nil {
			outer[name] = variable{value: n.text(), places: n.variables}
		}
	}
	maps.Copy(outer, r.variables)
	r.spend(service.place, len(outer)/bytesPerValue)
	environment, labels := variables{}, variables{}
	for i, item := range service.get("env_file").list() {
		f := envFile{name: item.get("path").text(), format: item.get("format").text(), into: environment, outer: outer}
		if f.format != "" && f.format != rawFormat {
			r.refuse(object.CodeInvalidValue, key.Child("env_file", i, "format"), item.get("format"), "must be raw")
		}
		r.readServiceEnvFile(ctx, f, key.Child("env_file", i), item)
	}
	for i, item := range service.get("label_file").list() {
		err := r.readEnvFile(ctx, envFile{name: item.text(), into: labels, hasLabels: true})
		r.checkFile(err, key.Child("label_file", i), item, item.text())
	}
	r.addDefaults(service, "environment", environment)
	r.addDefaults(service, "labels", labels)
	maps.DeleteFunc(service.get("environment").fieldsOrNil(), func(_ string, n *node) bool { return n.scalar == nil })
}

// addDefaults adds the variables that a field of a service lacks.
func (r *reader) addDefaults(service *node, field string, defaults variables) {
	for name, v := range defaults {
		if service.get(field) == nil {
			service.fields[field] = newObject(service.place)
		}
		if service.get(field, name) != nil {
			continue
		}
		n := &node{scalar: v.value, place: service.place, variables: v.places}
		if len(v.places) > 0 {
			n.place = v.places[0]
		}
		if field == "labels" && !encrypted.HasPlaceholder(v.value) {
			n.variables = nil
		}
		service.get(field).fields[name] = n
		r.addProblem(v.unset...)
	}
}
