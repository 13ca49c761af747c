package buildcontext

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/shell"

	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

var (
	// builderArg matches the arguments that the builder sets.
	builderArg = regexp.MustCompile(`^((TARGET|BUILD)(PLATFORM|OS|OSVERSION|ARCH|VARIANT|STAGE)|SOURCE_COMMIT)$`)
	// patternUse matches a variable whose value is searched, as in ${NAME%.*}. The groups are its name and operator.
	patternUse = regexp.MustCompile(`\$\{([\pL\p{Nd}_]*|.)(//|[/#%])`)
)

// arguments holds those before the first FROM, and expands words with them. Each line can multiply the size of a value,
// and BuildKit's lexer has no limit. So the lexer pays for a value before it gets it.
type arguments struct {
	lexer *shell.Lex
	given map[string]string
	known map[string]string
	spent int64 // bytes that have been written or compared

	// These describe the word that is being expanded.
	size     int64           // the most that it can have grown to
	searched map[string]bool // the variables that a pattern is applied to
	replaced map[string]bool // those in which each match is replaced
}

func newArguments(escape rune, given map[string]string) *arguments {
	return &arguments{lexer: shell.NewLex(escape), given: given, known: map[string]string{}}
}

// declare adds NAME or NAME=DEFAULT.
func (a *arguments) declare(arg string) {
	name, written, hasDefault := strings.Cut(arg, "=")
	value, isKnown := a.given[name]
	if !isKnown && !hasDefault {
		return
	}
	if !isKnown {
		value, isKnown = a.expand(written)
	}
	delete(a.known, name)
	if isKnown && !builderArg.MatchString(name) {
		a.known[name] = value
	}
}

// expand returns the value of a word. isKnown is false if it depends on an unknown argument.
func (a *arguments) expand(word string) (value string, isKnown bool) {
	a.size = int64(len(word))
	a.searched, a.replaced = map[string]bool{}, map[string]bool{}
	for _, match := range patternUse.FindAllStringSubmatch(word, -1) {
		name, operator := match[1], match[2]
		a.searched[name] = true
		a.replaced[name] = a.replaced[name] || operator == "//"
	}
	result, err := a.lexer.ProcessWordWithMatches(word, a)
	return result.Result, err == nil && len(result.Unmatched) == 0
}

func (a *arguments) isOverLimit() bool { return a.spent > limits.BuildArgBytes }

// Get implements shell.EnvGetter. Beyond the limit, no argument has a value.
func (a *arguments) Get(name string) (string, bool) {
	value, ok := a.known[name]
	if !a.isOverLimit() {
		a.charge(name, int64(len(value)))
	}
	if a.isOverLimit() {
		return "", false
	}
	return value, ok
}

// charge pays for one use of a variable. A pattern or a replacement may be as long as the whole word so far.
func (a *arguments) charge(name string, length int64) {
	a.spent += length
	if a.searched[name] {
		a.spent += a.size * (length + 1)
	}
	if a.replaced[name] {
		a.size += a.size * length
	}
	a.size += length
}

// Keys implements shell.EnvGetter.
func (a *arguments) Keys() []string { return slices.Collect(maps.Keys(a.known)) }
