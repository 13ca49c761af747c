// Package gettingstarted runs the commands of demo.md, first-cluster.md and the pages in docs/running, and compares
// their output with what the pages show.
//
// In a code block with "$ " prompts, the other lines are the expected output, where … stands for any text. In a block
// without prompts, every line is a command. Commands that cannot run on a test host are listed in skipped. Three
// languages are not run as commands:
//
//   - A yaml block whose first line is a comment with a file's name is merged into that file. Others are ignored.
//   - A dotenv block is what the reader saves in the editor that the command before it has opened.
//   - A json block is ignored.
package gettingstarted

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// root is the root of the repository.
const root = "../.."

const firstClusterPage = "docs/kubernetes/first-cluster.md"

// skipped lists the beginnings of the commands that are not run, each with the reason.
var skipped = map[string]string{
	"apt-get ":                      "it would change the real machine",
	"ssh root@":                     "it runs apt-get",
	"git clone https://github.com/": "it needs the internet",
	"make deb":                      "the test has built the binary, and package packaging tests this target",
	"make install":                  "the test has built the binary, and package packaging tests this target",
	"make demo-cluster":             "its six hosts have fixed names on the machine, outside the test host",
}

// command is a shell command on a page.
type command struct {
	Position string   // file:line
	Section  string   // the heading above it
	Text     string   // several lines if it has a here-document
	Output   []string // as shown on the page
	File     string   // if set, Text is no command, but YAML to merge into this file
	Saved    string   // what the reader saves in the editor that the command opens
}

var (
	hereDocument = regexp.MustCompile(`<<'?(\w+)'?$`)
	fileComment  = regexp.MustCompile(`^# (\S+\.yaml)\n`)
	nextPage     = regexp.MustCompile(`(?m)^Next: \[.*\]\((.*)\)`)
)

// readCommands returns the commands of a page, given by its path in the repository.
func readCommands(t *testing.T, page string) []command {
	t.Helper()
	commands := parsePage(page, readFile(t, page))
	if len(commands) == 0 {
		t.Fatalf("%s has no commands", page)
	}
	return commands
}

func parsePage(page, text string) []command {
	var commands []command
	var section string
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		if strings.HasPrefix(lines[i], "#") {
			section = strings.TrimLeft(lines[i], "# ")
		}
		indent, language, isFence := strings.Cut(lines[i], "```")
		if !isFence || strings.TrimSpace(indent) != "" {
			continue
		}
		var block []string
		start := i + 1
		for i++; i < len(lines) && lines[i] != indent+"```"; i++ {
			block = append(block, strings.TrimPrefix(lines[i], indent))
		}
		content := strings.Join(block, "\n") + "\n"
		switch comment := fileComment.FindStringSubmatch(content); {
		case language == "dotenv":
			commands[len(commands)-1].Saved = content
		case language == "yaml" && comment != nil:
			commands = append(commands, command{
				Position: fmt.Sprintf("%s:%d", page, start+1),
				Section:  section,
				Text:     strings.TrimPrefix(content, comment[0]),
				File:     comment[1],
			})
		case language != "yaml" && language != "json":
			commands = append(commands, parseBlock(page, section, start+1, block)...)
		}
	}
	return commands
}

// parseBlock returns the commands of a code block that starts at the line number firstLine.
func parseBlock(page, section string, firstLine int, block []string) []command {
	var commands []command
	hasPrompts := len(block) > 0 && strings.HasPrefix(block[0], "$ ")
	for i := 0; i < len(block); i++ {
		text, isPrompt := strings.CutPrefix(block[i], "$ ")
		if text == "" {
			continue
		}
		if hasPrompts && !isPrompt {
			last := &commands[len(commands)-1]
			last.Output = append(last.Output, text)
			continue
		}
		position := fmt.Sprintf("%s:%d", page, firstLine+i)
		if match := hereDocument.FindStringSubmatch(text); match != nil {
			for i+1 < len(block) && block[i] != match[1] {
				i++
				text += "\n" + block[i]
			}
		}
		commands = append(commands, command{Position: position, Section: section, Text: text})
	}
	return commands
}

func demoCommands(t *testing.T) []command {
	t.Helper()
	return readCommands(t, "docs/getting-started/demo.md")
}

// runningPages returns the pages of docs/running, in the order in which each leads to the next.
func runningPages(t *testing.T) []string {
	t.Helper()
	const dir = "docs/running/"
	pages := []string{dir + "first-deploy.md"}
	for {
		link := nextPage.FindStringSubmatch(readFile(t, pages[len(pages)-1]))
		if link == nil || slices.Contains(pages, dir+link[1]) {
			return pages
		}
		pages = append(pages, dir+link[1])
	}
}

func runningCommands(t *testing.T) (commands []command) {
	t.Helper()
	for _, page := range runningPages(t) {
		commands = append(commands, readCommands(t, page)...)
	}
	return commands
}

func TestRunningPagesFormOnePath(t *testing.T) {
	all, err := fs.Glob(os.DirFS(root), "docs/running/*.md")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(all, slices.Sorted(slices.Values(runningPages(t)))); diff != "" {
		t.Errorf("pages that the links lead to (-want +got):\n%s", diff)
	}
}

// skipReason returns why a command is not run, or "" if it is run.
func (c command) skipReason() string {
	for prefix, reason := range skipped {
		if strings.HasPrefix(c.Text, prefix) {
			return reason
		}
	}
	return ""
}

func TestSkippedCommandsAreOnPages(t *testing.T) {
	commands := slices.Concat(demoCommands(t), runningCommands(t), readCommands(t, firstClusterPage))
	for prefix := range skipped {
		if !slices.ContainsFunc(commands, func(c command) bool { return strings.HasPrefix(c.Text, prefix) }) {
			t.Errorf("no page has the command %q: remove it from skipped", prefix)
		}
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The README's commands are not run, but the tutorial's are. So it must have each of them, in the same order.
func TestReadmeShowsWhatTheTutorialDoes(t *testing.T) {
	commands := slices.DeleteFunc(readCommands(t, "README.md"), func(c command) bool {
		return c.Section != "Four uses"
	})
	if len(commands) == 0 {
		t.Fatal("the README has no commands that show its uses")
	}
	rest := readCommands(t, firstClusterPage)
	for _, c := range commands {
		i := slices.IndexFunc(rest, func(other command) bool { return other.Text == c.Text })
		if i < 0 {
			t.Fatalf("%s: the tutorial does not run %q at this point", c.Position, c.Text)
		}
		for _, line := range c.Output {
			if !slices.Contains(rest[i].Output, line) {
				t.Errorf("%s: %s does not show %q", c.Position, rest[i].Position, line)
			}
		}
		rest = rest[i+1:]
	}
}

func TestParsePage(t *testing.T) {
	page := strings.ReplaceAll(`# One
~~~sh
cat >f <<EOF
# not a heading

EOF

ls
~~~
~~~yaml
not: a command
~~~
## Two
- A list:
  ~~~
  $ true
  $ echo a
  a
  ~~~
~~~dotenv
A=b
~~~
~~~yaml
# a.yaml
a: b
~~~
`, "~~~", "```")
	want := []command{
		{Position: "p.md:3", Section: "One", Text: "cat >f <<EOF\n# not a heading\n\nEOF"},
		{Position: "p.md:8", Section: "One", Text: "ls"},
		{Position: "p.md:16", Section: "Two", Text: "true"},
		{Position: "p.md:17", Section: "Two", Text: "echo a", Output: []string{"a"}, Saved: "A=b\n"},
		{Position: "p.md:24", Section: "Two", Text: "a: b\n", File: "a.yaml"},
	}
	if diff := cmp.Diff(want, parsePage("p.md", page)); diff != "" {
		t.Errorf("commands (-want +got):\n%s", diff)
	}
}
