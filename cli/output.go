package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"
)

// Output is the value of --output: one of choices, or "" for text that people read.
type Output struct {
	value   string
	choices []string
}

func (o *Output) String() string { return o.value }
func (o *Output) Type() string   { return strings.Join(o.choices, "|") }
func (o *Output) Set(s string) error {
	if s != "" && !slices.Contains(o.choices, s) {
		return fmt.Errorf("the formats are %s", strings.Join(o.choices, ", "))
	}
	o.value = s
	return nil
}

// isData reports whether the output is for programs.
func (o *Output) isData() bool { return o.value == "json" || o.value == "yaml" }

// AddOutput adds --output to cmd, with the formats json, yaml and more.
func AddOutput(cmd *cobra.Command, more ...string) *Output {
	f := &Output{choices: append([]string{"json", "yaml"}, more...)}
	usage := "print as data"
	if len(more) > 0 {
		usage += ", or in another form"
	}
	cmd.Flags().VarP(f, "output", "o", usage)
	// The only error is a flag that does not exist.
	_ = cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(f.choices, cobra.ShellCompDirectiveNoFileComp))
	return f
}

// Write prints v as JSON or YAML if --output asks for that. Otherwise it calls printText.
func (o *Output) Write(w io.Writer, v any, printText func(io.Writer) error) error {
	if o.isData() {
		return o.write(w, v)
	}
	return printText(w)
}

// write prints v as JSON or YAML.
func (o *Output) write(w io.Writer, v any) error {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // keeps authors readable: Ada <ada@example.org>
	encoder.SetIndent("", "  ")
	err := encoder.Encode(v)
	data := text.Bytes()
	if err == nil && o.value == "yaml" {
		data, err = yaml.JSONToYAML(data)
	}
	if err != nil {
		return fmt.Errorf("encode the answer: %w", err)
	}
	_, err = w.Write(data)
	return err
}

// cell is the text of one cell of a grid. Its colour may be "".
type cell struct{ text, colour string }

// plain returns cells without colour.
func plain(texts ...string) []cell {
	cells := make([]cell, len(texts))
	for i, t := range texts {
		cells[i].text = t
	}
	return cells
}

// writeGrid prints rows in aligned columns, each line after indent. On a terminal, a last column that is too long is
// wrapped.
func writeGrid(w io.Writer, indent string, rows [][]cell) error {
	return writeLines(w, gridLines(w, indent, rows, wrapped))
}

// writeList is like writeGrid but keeps each row on one line: on a terminal, a last column that is too long is cut.
func writeList(w io.Writer, indent string, rows [][]cell) error {
	return writeLines(w, gridLines(w, indent, rows, cut))
}

func writeLines(w io.Writer, lines []string) error {
	for _, line := range lines {
		if _, err := fmt.Fprintln(w, line); err != nil {
			return err
		}
	}
	return nil
}

// gridLines returns rows as aligned lines to be printed to w. If w is a terminal, shape makes each last cell fit its
// width; from is where that cell begins.
func gridLines(w io.Writer, indent string, rows [][]cell, shape func(text string, from, width int) string) []string {
	var widths []int
	for _, row := range rows {
		for i, c := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], utf8.RuneCountInString(c.text))
		}
	}
	var lines []string
	for _, row := range rows {
		line, from := indent, len(indent)
		for i, c := range row[:len(row)-1] {
			padding := widths[i] - utf8.RuneCountInString(c.text) + columnGap
			line += paint(w, c.colour, c.text) + strings.Repeat(" ", padding)
			from += widths[i] + columnGap
		}
		last := row[len(row)-1]
		if width := widthOf(w); width > 0 {
			last.text = shape(last.text, from, width)
		}
		lines = append(lines, strings.TrimRight(line+paint(w, last.colour, last.text), " "))
	}
	return lines
}

// minLastColumn is how much of the last column is always shown, even if the line is then too long for the terminal.
const minLastColumn = 10

func cut(text string, from, width int) string { return fit(text, max(width-from, minLastColumn)) }

// lowIndent is the indent of a last cell that is printed below its row for want of room.
const lowIndent = 6

// wrapped breaks text between words. If its column has less than half of the terminal's width, all of the text goes
// below the row.
func wrapped(text string, from, width int) string {
	if utf8.RuneCountInString(text) <= width-from {
		return text
	}
	if width-from >= width/2 {
		return strings.Join(wrap(text, width-from), "\n"+strings.Repeat(" ", from))
	}
	below := "\n" + strings.Repeat(" ", lowIndent)
	return below + strings.Join(wrap(text, width-lowIndent), below)
}
