package yamltree

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func looksLikeTemplate(line []byte) bool { return bytes.Contains(line, []byte("{{")) }

var lineInError = regexp.MustCompile(`^line (\d+): `)

// syntaxProblem explains an error of the YAML parser. The parser's message is hard to understand, and its line number
// is where the broken part begins, not where the mistake is. So syntaxProblem looks for the usual mistakes in the text.
func (d Section) syntaxProblem(err error) (code object.ProblemCode, pos Position, message string) {
	text := d.Text
	message = strings.TrimPrefix(err.Error(), "yaml: ")
	pos = Start()
	if m := lineInError.FindStringSubmatch(message); m != nil {
		message = message[len(m[0]):]
		line, _ := strconv.Atoi(m[1]) // the pattern admits only digits
		pos = startOfLine(text, d.line(line))
	}
	switch {
	case strings.HasPrefix(message, "unknown anchor '"):
		name := strings.Split(message, "'")[1]
		if i := bytes.Index(text, []byte("*"+name)); i >= 0 {
			pos = positionOf(text, i)
		}
		message = unknownAnchorMessage
	case indicatorErrors.MatchString(message) && leadingIndicator.Match(LineOf(text, pos.Line)) &&
		!htmlEntity.Match(LineOf(text, pos.Line)):
		line := LineOf(text, pos.Line)
		indicator := leadingIndicator.FindSubmatchIndex(line)[2]
		pos.Column = 1 + utf8.RuneCount(line[:indicator])
		message = indicatorMessages[line[indicator]]
	case strings.Contains(message, "exceeded max depth"):
		return object.CodeLimitExceeded, pos, "is nested too deeply"
	default:
		return findCommonMistake(text, pos, err, message)
	}
	return object.CodeSyntaxError, pos, message
}

// indicatorErrors matches the parser's errors about text that begins with a special character of YAML.
var indicatorErrors = regexp.MustCompile(
	"cannot start any token|expected (URI escape|whitespace or line break|alphabetic or numeric)")

// leadingIndicator matches a value that begins with a special character of YAML.
var leadingIndicator = regexp.MustCompile("(?:^|[\\s\\[{,])([!*&@%`])(?:[^`]|$)")

// indicatorMessages has the message for each special character.
var indicatorMessages = map[byte]string{
	'!': unknownTagMessage,
	'*': "begins with *, which YAML reads as an alias: put text in quotes",
	'&': "begins with &, which YAML reads as an anchor: put text in quotes",
	'@': reservedIndicator,
	'%': reservedIndicator,
	'`': reservedIndicator,
}

const reservedIndicator = "begins with a character that YAML reserves: put text in quotes"

// tabErrors matches the parser's errors about tabs.
var tabErrors = regexp.MustCompile("cannot start any token|found a tab")

// findCommonMistake looks in the text for the mistake behind an error. If it finds none, it returns the parser's
// message. pos is the position that the parser reported.
func findCommonMistake(text []byte, pos Position, err error, message string) (object.ProblemCode, Position, string) {
	const code = object.CodeSyntaxError
	if line, ok := findLine(text, looksLikeTemplate); ok {
		return code, startOfLine(text, line), "is not YAML: it looks like an unrendered template ({{ … }}): " +
			"commit what the template renders to"
	}
	if line, ok := findLine(text, isTabIndented); ok && tabErrors.MatchString(message) {
		tab := bytes.IndexByte(LineOf(text, line), '\t')
		return code, Position{Line: line, Column: tab + 1}, "is not YAML: indent with spaces, not tabs"
	}
	if strings.HasPrefix(message, "did not find expected") {
		line := brokenLine(text, err)
		pos = startOfLine(text, line)
		if isMisindented(text, line) {
			message = "no line above is indented like this one"
		}
	}
	if tab := bytes.IndexByte(LineOf(text, pos.Line), '\t'); tab >= 0 && isTabIndented(LineOf(text, pos.Line)) {
		return code, Position{Line: pos.Line, Column: tab + 1}, "is not YAML: indent with spaces, not tabs"
	}
	if fence, ok := findLine(text, isMarkdownFence); ok {
		return code, startOfLine(text, fence), "is a Markdown fence: keep only what is between the fences"
	}
	if found, advice := findPasteDamage(text, pos.Line); advice != "" {
		return object.CodeInvalidCharacter, found, advice
	}
	if strings.HasPrefix(message, "mapping values are not allowed") {
		message = "a key is not allowed here: " +
			`indent this line like its neighbors, or quote text that contains ": "`
	}
	return code, pos, "is not YAML: " + message
}

// readAhead is how many lines the YAML parser reads past an invalid line, not counting comments.
const readAhead = 8

// brokenLine returns the line that causes err: the last line of the shortest prefix of text that fails with the same
// error. It tries only the last few lines that the parser read before failing.
func brokenLine(text []byte, err error) int {
	rest := byteReader{bytes.NewReader(text)}
	_ = readYAML(rest)
	lines := bytes.SplitAfter(text[:len(text)-rest.Len()], []byte("\n"))
	first := max(1, len(lines)-readAhead)
	return first + sort.Search(len(lines)-first, func(more int) bool {
		return readYAML(bytes.NewReader(bytes.Join(lines[:first+more], nil))).Error() == err.Error()
	})
}

// readYAML reads all documents, and returns the error that stopped parsing: io.EOF if there was no other.
func readYAML(r io.Reader) (err error) {
	for decoder := yaml.NewDecoder(r); err == nil; {
		err = decoder.Decode(&yaml.Node{})
	}
	return err
}

// byteReader returns one byte at a time, so that the unread length shows how far the parser has read.
type byteReader struct{ *bytes.Reader }

func (r byteReader) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(1, len(p))]) }

var itemIndent = regexp.MustCompile(`^ *(- +)*`)

// isMisindented reports whether a line is indented less than some earlier line, but lines up with no earlier line. The
// text after a list item's dash also counts as an indentation level.
func isMisindented(text []byte, line int) bool {
	column, outdented := startOfLine(text, line).Column, false
	for _, earlier := range bytes.Split(text, []byte("\n"))[:line-1] {
		item := 1 + len(itemIndent.Find(earlier))
		if item == column || startOfLine(earlier, 1).Column == column {
			return false
		}
		outdented = outdented || item > column
	}
	return outdented
}

// isTabIndented reports whether a non-blank line has a tab in its indentation.
func isTabIndented(line []byte) bool {
	indent := line[:len(line)-len(bytes.TrimLeft(line, " \t"))]
	return bytes.IndexByte(indent, '\t') >= 0 && len(indent) < len(line)
}

// findLine returns the number of the first line that matches.
func findLine(text []byte, match func([]byte) bool) (int, bool) {
	lines := bytes.Split(text, []byte("\n"))
	i := slices.IndexFunc(lines, match)
	return i + 1, i >= 0
}

// startOfLine returns the position after a line's indentation.
func startOfLine(text []byte, line int) Position {
	content := LineOf(text, line)
	return Position{Line: line, Column: 1 + len(content) - len(bytes.TrimLeft(content, " \t"))}
}
