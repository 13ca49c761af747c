// Package gettingstarted runs the commands of demo.md and first-cluster.md, and compares their output with what the
// pages show.
//
// Every code block is run, except those marked yaml or json. In a block with "$ " prompts, the other lines are the
// expected output. In a block without prompts, every line is a command. Commands that cannot run on a test host are
// listed in skipped.
package gettingstarted

import (
	"fmt"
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

// skipped lists the beginnings of the commands that are not run, each with the reason.
var skipped = map[string]string{
	"apt-get ":                              "it would change the real machine",
	"command -v dockerd || apt-get ":        "it would change the real machine",
	"git clone https://":                    "it needs a Git host",
	"git remote add origin https://":        "it needs a Git host",
	"make install":                          "the test has built the binary, and package packaging tests this target",
	"mainstay open":                         "it needs a browser",
	"mainstay up --install --repo https://": "it needs a Git host",
	"make demo-cluster":                     "its six hosts have fixed names on the machine, outside the test host",
}

// command is a shell command on a page.
type command struct {
	Position string   // file:line
	Section  string   // the heading above it
	Text     string   // several lines if it has a here-document
	Output   []string // as shown on the page
}

var hereDocument = regexp.MustCompile(`<<'?(\w+)'?$`)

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
		if language != "yaml" && language != "json" {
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

func firstClusterCommands(t *testing.T) []command {
	t.Helper()
	return readCommands(t, "docs/getting-started/first-cluster.md")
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
	commands := slices.Concat(demoCommands(t), firstClusterCommands(t))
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

func TestReadmeShowsTheExamplesComposeFile(t *testing.T) {
	project := readFile(t, "examples/app/compose.yaml")
	if !strings.Contains(readFile(t, "README.md"), "```yaml\n"+project+"```") {
		t.Errorf("the README does not show this file:\n%s", project)
	}
}

// The README's commands are not run, but the tutorial's are. So it must have each of them, in the same order.
func TestReadmeDeploysAsTheTutorialDoes(t *testing.T) {
	commands := slices.DeleteFunc(readCommands(t, "README.md"), func(c command) bool {
		return c.Section != "Deploy an application"
	})
	if len(commands) == 0 {
		t.Fatal("the README has no commands that deploy an application")
	}
	rest := firstClusterCommands(t)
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
`, "~~~", "```")
	want := []command{
		{Position: "p.md:3", Section: "One", Text: "cat >f <<EOF\n# not a heading\n\nEOF"},
		{Position: "p.md:8", Section: "One", Text: "ls"},
		{Position: "p.md:16", Section: "Two", Text: "true"},
		{Position: "p.md:17", Section: "Two", Text: "echo a", Output: []string{"a"}},
	}
	if diff := cmp.Diff(want, parsePage("p.md", page)); diff != "" {
		t.Errorf("commands (-want +got):\n%s", diff)
	}
}
