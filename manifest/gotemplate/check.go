package gotemplate

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"text/template/parse"
)

// MaxText limits the size of a template, in bytes. This also bounds the parser's recursion.
const MaxText = 128 << 10

// Functions returns the names of the functions that templates may call, besides Go's own. Their results depend only on
// their arguments, so equal values always give equal Secrets.
func Functions() []string { return strings.Fields(functionNames) }

const functionNames = `
abbrev abbrevboth trunc trim upper lower title untitle substr repeat trimall trimAll trimSuffix trimPrefix nospace
initials swapcase snakecase camelcase kebabcase wrap wrapWith contains hasPrefix hasSuffix quote squote cat indent
nindent replace plural toString split splitList splitn toStrings join sortAlpha
sha1sum sha256sum sha512sum adler32sum b64enc b64dec b32enc b32dec decryptAES derivePassword
atoi int int64 float64 seq toDecimal until untilStep add1 add sub div mod mul add1f addf subf divf mulf
biggest max min maxf minf ceil floor round duration
default empty coalesce all any compact mustCompact ternary deepCopy mustDeepCopy fail
fromJson toJson toPrettyJson toRawJson mustFromJson mustToJson mustToPrettyJson mustToRawJson
typeOf typeIs typeIsLike kindOf kindIs deepEqual base dir clean ext isAbs
tuple list dict get set unset hasKey pluck keys pick omit merge mergeOverwrite mustMerge mustMergeOverwrite values dig
append push mustAppend mustPush prepend mustPrepend first mustFirst rest mustRest last mustLast initial mustInitial
reverse mustReverse uniq mustUniq without mustWithout has mustHas slice mustSlice concat chunk mustChunk
semver semverCompare urlParse urlJoin
regexMatch mustRegexMatch regexFindAll mustRegexFindAll regexFind mustRegexFind regexReplaceAll mustRegexReplaceAll
regexReplaceAllLiteral mustRegexReplaceAllLiteral regexSplit mustRegexSplit regexQuoteMeta
toYaml fromYaml filterPEM normalize
`

const builtinNames = "and call html index slice js len not or print printf println urlquery eq ge gt le lt ne"

var knownFunctions = sync.OnceValue(func() map[string]any {
	known := map[string]any{}
	for name := range strings.FieldsSeq(functionNames + builtinNames) {
		known[name] = true
	}
	return known
})

var (
	errorLine       = regexp.MustCompile(`^template: t:(\d+):`)
	unknownFunction = regexp.MustCompile(`function "(\w{1,40})" not defined$`)
)

// Check parses a template without running it. The error never quotes the text, except for a function's name.
func Check(text string) error {
	if len(text) > MaxText {
		return fmt.Errorf("is %d bytes; the limit for a template is %d", len(text), MaxText)
	}
	if IsLiteral(text) {
		return nil
	}
	_, err := parse.Parse("t", text, "", "", knownFunctions())
	if err == nil {
		return nil
	}
	if match := unknownFunction.FindStringSubmatch(err.Error()); match != nil {
		const advice = "remove it, and store its result with the other secret values"
		return fmt.Errorf("calls the function %s, which is not supported: %s", match[1], advice)
	}
	if match := errorLine.FindStringSubmatch(err.Error()); match != nil {
		return fmt.Errorf("is not a valid Go template: check the syntax in its line %s", match[1])
	}
	return errors.New("is not a valid Go template: check its syntax")
}

// IsLiteral reports whether a template has no actions, and so is its own output.
func IsLiteral(text string) bool { return !strings.Contains(text, "{{") }

var notInName = regexp.MustCompile(`[^a-z0-9.-]`)

// Normalize returns text as a DNS name, like the function of Argo CD.
func Normalize(text string) string {
	text = notInName.ReplaceAllString(strings.ToLower(text), "-")
	return strings.Trim(text[:min(len(text), 253)], "-.")
}
