// Command man writes Mainstay's manual page to standard output. It builds the page from the help texts of the binary
// named by its argument. It is a separate command so that it does not make the released binary larger.
package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: man MAINSTAY-BINARY")
		os.Exit(2)
	}
	out := bufio.NewWriter(os.Stdout)
	err := writePage(out, func(args ...string) (string, error) {
		text, err := exec.Command(os.Args[1], args...).Output()
		return string(text), err
	})
	if err == nil {
		err = out.Flush()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "man:", err)
		os.Exit(1)
	}
}

// runFunc runs the binary and returns what it prints.
type runFunc func(args ...string) (string, error)

const (
	pageHeader = `.TH MAINSTAY 1 "" "%s" "Mainstay"
.SH NAME
mainstay \- run what is in your Git repository on plain Docker hosts
.SH SYNOPSIS
.B mainstay
.I COMMAND
[\fIflags\fR]
.SH DESCRIPTION
`
	pageFooter = `.SH FILES
.TP
.I /etc/mainstay/up.yaml\fR, \fIserver.yaml\fR, \fIagent.yaml
Flags of the services mainstay\-up, mainstay\-server and mainstay\-agent, such as "repo: /srv/app.git".
.TP
.I /var/lib/mainstay
Data of a server, or of mainstay up; also the kubeconfig for local users.
.TP
.I /var/lib/mainstay\-node
Data of the service mainstay\-agent.
.SH SEE ALSO
.BR kubectl (1),
.BR docker (1),
.BR git (1)
`
)

func writePage(w io.Writer, run runFunc) error {
	version, err := run("--version")
	if err != nil {
		return fmt.Errorf("get the version: %w", err)
	}
	fmt.Fprintf(w, pageHeader, escape(strings.TrimSpace(version)))
	about, err := helpOf(run, nil)
	if err != nil {
		return err
	}
	about.write(w)
	fmt.Fprintln(w, ".SH COMMANDS")
	if err := writeCommands(w, run, nil, about.commands); err != nil {
		return err
	}
	_, err = io.WriteString(w, pageFooter)
	return err
}

// writeCommands describes commands and all their subcommands.
func writeCommands(w io.Writer, run runFunc, parent, names []string) error {
	for _, name := range names {
		path := append(slices.Clone(parent), name)
		h, err := helpOf(run, path)
		if err != nil {
			return err
		}
		fmt.Fprintf(w, ".SS mainstay %s\n", escape(strings.Join(path, " ")))
		h.write(w)
		if err := writeCommands(w, run, path, h.commands); err != nil {
			return err
		}
	}
	return nil
}

// help is the parsed help text of a command.
type help struct {
	text     []string // paragraphs
	sections []section
	commands []string // subcommands
}

// section is a heading, such as Flags, and the lines below it.
type section struct {
	name  string
	lines []string
}

var (
	headingPattern = regexp.MustCompile(`^[A-Z][^.]*:$`)
	commandPattern = regexp.MustCompile(`^  ([a-z][a-z-]*) {2,}\S`)
)

// plainSections lists the headings of sections that contain no subcommands, apart from groups of flags.
var plainSections = []string{"Usage:", "Aliases:", "Examples:", "Flags:"}

func helpOf(run runFunc, path []string) (help, error) {
	text, err := run(append([]string{"help"}, path...)...)
	if err != nil {
		return help{}, fmt.Errorf("get the help for %q: %w", strings.Join(path, " "), err)
	}
	if strings.Contains(text, "--help --verbose") && !slices.Contains(path, "--verbose") { // it omits flags
		return helpOf(run, append(slices.Clone(path), "--verbose"))
	}
	return parse(text), nil
}

func parse(text string) (h help) {
	text, _, _ = strings.Cut(text, "\nUse \"") // the rest says how to get more help
	intro, rest, _ := strings.Cut(text, "\nUsage:\n")
	for paragraph := range strings.SplitSeq(strings.TrimSpace(intro), "\n\n") {
		h.text = append(h.text, paragraph)
	}
	if commands, rules, isRoot := strings.Cut(rest, "\n\nA NAME "); isRoot {
		rest, h.text = commands, append(h.text, "A NAME "+strings.TrimSpace(rules))
	}
	current := section{name: "Usage:"} // a section is added at the next heading, hence the extra "End:"
	for line := range strings.Lines(rest + "\nEnd:\n") {
		line = strings.TrimRight(line, "\n")
		if !headingPattern.MatchString(line) {
			current.lines = append(current.lines, line)
			continue
		}
		h.add(current)
		current = section{name: line}
	}
	return h
}

// add adds a section, or the subcommands that it lists. It omits global flags and the help and
// completion commands.
func (h *help) add(s section) {
	if slices.Contains(plainSections, s.name) || strings.HasSuffix(s.name, " Flags:") {
		if s.name != "Global Flags:" {
			h.sections = append(h.sections, s)
		}
		return
	}
	for _, line := range s.lines {
		if m := commandPattern.FindStringSubmatch(line); m != nil && m[1] != "help" && m[1] != "completion" {
			h.commands = append(h.commands, m[1])
		}
		if more, ok := strings.CutPrefix(line, "  Also: "); ok {
			h.commands = append(h.commands, strings.Split(strings.TrimSuffix(more, ", completion, help"), ", ")...)
		}
	}
}

func (h *help) write(w io.Writer) {
	for _, paragraph := range h.text {
		fmt.Fprintf(w, ".PP\n%s\n", escape(paragraph))
	}
	for _, s := range h.sections {
		fmt.Fprintf(w, ".PP\n.B %s\n.nf\n%s\n.fi\n", s.name, escape(strings.Trim(strings.Join(s.lines, "\n"), "\n")))
	}
}

var roffEscaper = strings.NewReplacer(`\`, `\e`, "-", `\-`, "\n.", "\n\\&.", "\n'", "\n\\&'")

// escape escapes characters that have a meaning in roff.
func escape(text string) string { return strings.TrimPrefix(roffEscaper.Replace("\n"+text), "\n") }
