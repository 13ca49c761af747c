// Package output prints for terminals and for scripts: formats, grids, tables, colours, problems and Events.
package output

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

// Flag is the value of --output: one of choices, or "" for human-readable text.
type Flag struct {
	value   string
	choices []string
}

func (o *Flag) String() string { return o.value }
func (o *Flag) Type() string   { return strings.Join(o.choices, "|") }
func (o *Flag) Set(s string) error {
	if s != "" && !slices.Contains(o.choices, s) {
		return fmt.Errorf("the supported formats are %s", strings.Join(o.choices, ", "))
	}
	o.value = s
	return nil
}

// IsStructured reports whether the output is for programs.
func (o *Flag) IsStructured() bool { return o.value == "json" || o.value == "yaml" }

// AddFlag adds --output to cmd, with the formats json and yaml, plus any extra formats.
func AddFlag(cmd *cobra.Command, extra ...string) *Flag {
	o := &Flag{choices: append([]string{"json", "yaml"}, extra...)}
	cmd.Flags().VarP(o, "output", "o", "output format")
	// This fails only if the flag does not exist.
	_ = cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(o.choices, cobra.ShellCompDirectiveNoFileComp))
	return o
}

// Write prints v as JSON or YAML if --output asks for that. Otherwise it calls printText.
func (o *Flag) Write(w io.Writer, v any, printText func(io.Writer) error) error {
	if o.IsStructured() {
		return o.Encode(w, v)
	}
	return printText(w)
}

// Encode prints v as JSON or YAML.
func (o *Flag) Encode(w io.Writer, v any) error {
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
		return fmt.Errorf("encode the output: %w", err)
	}
	_, err = w.Write(data)
	return err
}

// Cell is the text of one cell of a grid.
type Cell struct {
	Text   string
	Colour Colour
}

// Cell returns a cell in this colour.
func (c Colour) Cell(text string) Cell { return Cell{Text: text, Colour: c} }

// Plain returns a cell without colour.
func Plain(text string) Cell { return Cell{Text: text} }

// Labeled returns a row for each cell. Only the first row has the label.
func Labeled(label string, cells ...Cell) (rows [][]Cell) {
	for _, c := range cells {
		rows = append(rows, []Cell{Cyan.Cell(label), c})
		label = ""
	}
	return rows
}

// PlainCells returns cells without colour.
func PlainCells(texts ...string) []Cell {
	cells := make([]Cell, len(texts))
	for i, t := range texts {
		cells[i].Text = t
	}
	return cells
}

// WriteGrid prints rows in aligned columns, with each line prefixed by indent. On a terminal, a last column that is too
// long is wrapped.
func WriteGrid(w io.Writer, indent string, rows [][]Cell) error {
	return WriteLines(w, GridLines(w, indent, rows, WrapCell))
}

// WriteList is like WriteGrid but keeps each row on one line. On a terminal, a last column that is too long is
// truncated.
func WriteList(w io.Writer, indent string, rows [][]Cell) error {
	return WriteLines(w, GridLines(w, indent, rows, truncateCell))
}

func WriteLines(w io.Writer, lines []string) error {
	for _, line := range lines {
		if _, err := fmt.Fprintln(w, line); err != nil {
			return err
		}
	}
	return nil
}

// fitFunc makes the last cell of a row fit a terminal's width. start is the column at which that cell starts.
type fitFunc func(text string, start, width int) string

// GridLines returns rows as aligned lines to be printed to w. fit is called only if w is a terminal.
func GridLines(w io.Writer, indent string, rows [][]Cell, fit fitFunc) []string {
	return new(grid).lines(w, indent, rows, fit)
}

// grid holds the widths of columns.
type grid struct{ widths []int }

// lines is like GridLines, but its columns are at least as wide as in earlier calls.
func (g *grid) lines(w io.Writer, indent string, rows [][]Cell, fit fitFunc) []string {
	for _, row := range rows {
		for i, c := range row {
			if i == len(g.widths) {
				g.widths = append(g.widths, 0)
			}
			g.widths[i] = max(g.widths[i], utf8.RuneCountInString(c.Text))
		}
	}
	var lines []string
	width := WidthOf(w)
	for _, row := range rows {
		line, start := indent, len(indent)
		for i, c := range row {
			if i == len(row)-1 && width > 0 {
				c.Text = fit(c.Text, start, width)
			}
			padding := max(g.widths[i]-utf8.RuneCountInString(c.Text), 0) + columnGap
			line += c.Colour.Paint(w, c.Text) + strings.Repeat(" ", padding)
			start += g.widths[i] + columnGap
		}
		lines = append(lines, strings.TrimRight(line, " "))
	}
	return lines
}

// minLastColumn is how much of the last column is always shown, even if the line is then too long for the terminal.
const minLastColumn = 10

func truncateCell(text string, start, width int) string {
	return Truncate(text, max(width-start, minLastColumn))
}

// overflowIndent is the indent of a last cell that is printed below its row because it does not fit.
const overflowIndent = 6

// WrapCell breaks text between words. If the cell's column has less than half of the terminal's width, all of the text
// goes below the row.
func WrapCell(text string, start, width int) string {
	if utf8.RuneCountInString(text) <= width-start {
		return text
	}
	if width-start >= width/2 {
		return strings.Join(Wrap(text, width-start), "\n"+strings.Repeat(" ", start))
	}
	below := "\n" + strings.Repeat(" ", overflowIndent)
	return below + strings.Join(Wrap(text, width-overflowIndent), below)
}

// WriteYAML prints v as YAML, whatever --output says.
func WriteYAML(w io.Writer, v any) error { return (&Flag{value: "yaml"}).Encode(w, v) }
