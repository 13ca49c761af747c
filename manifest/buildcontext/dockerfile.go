package buildcontext

import (
	"bytes"
	"encoding/csv"
	"errors"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/command"
	"github.com/moby/buildkit/frontend/dockerfile/parser"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// needs is what the stages of a build take from outside.
type needs struct {
	sources      []copySource
	everything   bool // the sources may be incomplete
	images       []string
	imageLines   map[string]int
	destinations []Destination
	download     *Error
}

// copySource is a path or a pattern that an instruction reads from the context.
type copySource struct {
	path      string // clean, and "" for the root
	line      int
	mustExist bool
	isPattern bool // that of a COPY with --parents does not count
}

// stage is the instructions from one FROM to the next.
type stage struct {
	name  string // in lower case; "" if it has none
	base  string // with its variables expanded; "" if their values are not known
	line  int
	nodes []*parser.Node
}

// standardSyntax matches the frontends whose instructions are known.
var standardSyntax = regexp.MustCompile(`^((index\.)?docker\.io/)?docker/dockerfile(-upstream)?([:@]|$)`)

// knownFlags are the flags of COPY, ADD and RUN. A later frontend may have others that read the context.
var knownFlags = strings.Fields(
	"checksum chmod chown device exclude from keep-git-dir link mount network parents security unpack")

// analyze finds out what the target of a Dockerfile needs.
func (s *Selection) analyze(spec *object.ImageBuildSpec) (*needs, error) {
	syntax, _, _, hasSyntax := parser.DetectSyntax(s.dockerfile)
	if override := spec.Args["BUILDKIT_SYNTAX"]; override != "" {
		syntax, hasSyntax = override, true
	}
	parsed, err := parser.Parse(bytes.NewReader(s.dockerfile))
	if hasSyntax && (err != nil || !standardSyntax.MatchString(syntax)) { // that frontend may understand it
		const text = "this Dockerfile's syntax may let the engine download from other projects: use the standard syntax"
		return &needs{everything: true, download: s.errorAt(object.CodeAdmissionDenied, 1, text)}, nil
	}
	if err != nil {
		return nil, s.errorAt(object.CodeSyntaxError, lineOf(err), "%s", display.Shorten(display.OneLine(err.Error())))
	}
	stages, err := s.stagesOf(parsed, spec.Args)
	if err != nil {
		return nil, err
	}
	a := analyzer{stages: stages, visited: make([]bool, len(stages))}
	a.imageLines = map[string]int{}
	a.special = `$"'\` + string(parsed.EscapeToken)
	if len(a.stages) == 0 {
		return nil, s.errorAt(object.CodeSyntaxError, 1, "the Dockerfile has no FROM: add one")
	}
	target := len(a.stages) - 1
	if spec.Target != "" {
		target = a.stageNamed(spec.Target, len(a.stages))
	}
	if target < 0 {
		const format = "the Dockerfile has no stage %q: use a name that follows AS"
		return nil, errorf(object.CodeUndeclaredReference, "spec.target", format, display.Shorten(spec.Target))
	}
	a.visit(target)
	a.destinations, _ = a.destinationsOf(target)
	if line := a.firstDownload(); line > 0 {
		const text = "this ADD may download from other projects, because the engine runs it on the host's network: " +
			"give it --checksum, download in a RUN step, or use COPY for a local file"
		a.download = s.errorAt(object.CodeAdmissionDenied, line, text)
	}
	// The triggers of a base image cannot be seen from here. Its name or a comment may say that it has some.
	mentionsTriggers := func(text string) bool { return strings.Contains(strings.ToLower(text), command.Onbuild) }
	if mentionsTriggers(string(s.dockerfile)) || slices.ContainsFunc(a.images, mentionsTriggers) {
		a.everything = true
	}
	for i := range a.sources {
		a.sources[i].mustExist = a.sources[i].mustExist && !a.hasGuessed
	}
	return &a.needs, nil
}

func lineOf(err error) int {
	located, ok := errors.AsType[*parser.LocationError](err)
	if !ok || len(located.Locations) == 0 || len(located.Locations[0]) == 0 {
		return 1
	}
	return max(1, located.Locations[0][0].Start.Line)
}

// wordsOf returns the arguments of an instruction.
func wordsOf(n *parser.Node) (words []string) {
	for n = n.Next; n != nil; n = n.Next {
		words = append(words, n.Value)
	}
	return words
}

// stagesOf splits a Dockerfile at each FROM.
func (s *Selection) stagesOf(parsed *parser.Result, given map[string]string) (stages []stage, _ error) {
	args := newArguments(parsed.EscapeToken, given)
	for _, n := range parsed.AST.Children {
		switch words := wordsOf(n); {
		case strings.EqualFold(n.Value, command.From) && len(words) > 0:
			next := stage{line: n.StartLine}
			if base, isKnown := args.expand(words[0]); isKnown {
				next.base = base
			}
			if len(words) == 3 {
				next.name = strings.ToLower(words[2])
			}
			stages = append(stages, next)
		case len(stages) > 0:
			stages[len(stages)-1].nodes = append(stages[len(stages)-1].nodes, n)
		case strings.EqualFold(n.Value, command.Arg):
			for _, arg := range words {
				args.declare(arg)
			}
		}
		if args.isOverLimit() {
			const format = "the arguments up to here may expand to more than %d MiB: shorten them"
			return nil, s.errorAt(object.CodeLimitExceeded, n.StartLine, format, limits.BuildArgBytes>>20)
		}
		if len(stages) > limits.BuildStages {
			const format = "the Dockerfile has more than %d stages: split it"
			return nil, s.errorAt(object.CodeLimitExceeded, n.StartLine, format, limits.BuildStages)
		}
	}
	return stages, nil
}

// analyzer follows the references between stages. BuildKit skips those that the target does not need.
type analyzer struct {
	needs
	stages     []stage
	special    string // the characters that keep a word from being literal
	visited    []bool
	hasGuessed bool // it has visited stages that may not be built
}

// stageNamed returns the index of the last stage with a name before the index end, or -1.
func (a *analyzer) stageNamed(name string, end int) int {
	name = strings.ToLower(name)
	for i, s := range slices.Backward(a.stages[:end]) {
		if s.name != "" && s.name == name {
			return i
		}
	}
	return -1
}

func (a *analyzer) visit(i int) {
	if a.visited[i] {
		return
	}
	a.visited[i] = true
	a.follow(a.stages[i].base, i, a.stages[i].line)
	for _, n := range a.stages[i].nodes {
		switch strings.ToLower(n.Value) {
		case command.Copy, command.Add:
			a.addCopy(n)
		case command.Run:
			a.addMounts(n)
		}
	}
}

// follow visits what a name in a line stands for: a stage before the index end, or an image.
func (a *analyzer) follow(name string, end, line int) {
	if name == "" || strings.ContainsAny(name, a.special) {
		a.hasGuessed = a.hasGuessed || end > 0
		for i := range end {
			a.visit(i)
		}
		return
	}
	if i := a.stageNamed(name, end); i >= 0 {
		a.visit(i)
	} else if name != "scratch" && a.imageLines[name] == 0 {
		a.images = append(a.images, name)
		a.imageLines[name] = line
	}
}

// followFrom is follow for the option from, which may also be the number of a stage.
func (a *analyzer) followFrom(from string, line int) {
	if i, err := strconv.Atoi(from); err == nil && i >= 0 && i < len(a.stages) {
		a.visit(i)
		return
	}
	a.follow(from, len(a.stages), line)
}

// flagsOf returns the values of an instruction's flags, by their names.
func (a *analyzer) flagsOf(n *parser.Node) map[string][]string {
	flags := map[string][]string{}
	for _, flag := range n.Flags {
		name, value, _ := strings.Cut(strings.TrimPrefix(flag, "--"), "=")
		flags[name] = append(flags[name], value)
		a.everything = a.everything || !slices.Contains(knownFlags, name)
	}
	return flags
}

func (a *analyzer) addCopy(n *parser.Node) {
	flags, words := a.flagsOf(n), wordsOf(n)
	if from := flags["from"]; len(from) > 0 && from[0] != "" {
		a.followFrom(from[0], n.StartLine)
		return
	}
	for _, word := range words[:max(0, len(words)-1)] {
		isHeredoc := len(n.Heredocs) > 0 && parser.MustParseHeredoc(word) != nil
		isRemote := strings.EqualFold(n.Value, command.Add) && IsRemote(word)
		if !isHeredoc && !isRemote {
			a.addSource(word, n.StartLine, flags["parents"] == nil)
		}
	}
}

func (a *analyzer) addMounts(n *parser.Node) {
	for _, mount := range a.flagsOf(n)["mount"] {
		fields, err := csv.NewReader(strings.NewReader(mount)).Read()
		options := map[string]string{"type": "bind"}
		for _, field := range fields {
			name, value, _ := strings.Cut(field, "=")
			options[strings.Replace(strings.ToLower(name), "src", "source", 1)] = value
		}
		switch {
		case err != nil || strings.ContainsAny(options["type"], a.special):
			a.everything = true
			a.follow("", len(a.stages), n.StartLine)
		case options["from"] != "":
			a.followFrom(options["from"], n.StartLine)
		case strings.EqualFold(options["type"], "bind"):
			a.addSource(options["source"], n.StartLine, true)
		}
	}
}

func (a *analyzer) addSource(word string, line int, isRequired bool) {
	isLiteral := !strings.ContainsAny(word, a.special) // a variable may also come from the base image
	if !isLiteral || len(word) > maxPathBytes {
		a.everything = true
		return
	}
	isPattern := strings.ContainsAny(word, "*?[")
	a.sources = append(a.sources, copySource{
		path:      strings.TrimPrefix(path.Clean("/"+word), "/"),
		line:      line,
		mustExist: isRequired && !isPattern,
		isPattern: isRequired && isPattern,
	})
}
