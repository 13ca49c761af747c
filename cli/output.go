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

// Output is the value of --output: one of choices, or "" for human-readable text.
type Output struct {
	value   string
	choices []string
}

func (o *Output) String() string { return o.value }
func (o *Output) Type() string   { return strings.Join(o.choices, "|") }
func (o *Output) Set(s string) error {
	if s != "" && !slices.Contains(o.choices, s) {
		return fmt.Errorf("the supported formats are %s", strings.Join(o.choices, ", "))
	}
	o.value = s
	return nil
}

// isStructured reports whether the output is for programs.
func (o *Output) isStructured() bool { return o.value == "json" || o.value == "yaml" }

// AddOutput adds --output to cmd, with the formats json and yaml, plus any extra formats.
func AddOutput(cmd *cobra.Command, extra ...string) *Output {
	o := &Output{choices: append([]string{"json", "yaml"}, extra...)}
	cmd.Flags().VarP(o, "output", "o", "output format")
	// This fails only if the flag does not exist.
	_ = cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(o.choices, cobra.ShellCompDirectiveNoFileComp))
	return o
}

// Write prints v as JSON or YAML if --output asks for that. Otherwise it calls printText.
func (o *Output) Write(w io.Writer, v any, printText func(io.Writer) error) error {
	if o.isStructured() {
		return o.encode(w, v)
	}
	return printText(w)
}

// encode prints v as JSON or YAML.
func (o *Output) encode(w io.Writer, v any) error {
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

// cell is the text of one cell of a grid.
type cell struct {
	text   string
	colour Colour
}

// cell returns a cell in this colour.
func (c Colour) cell(text string) cell { return cell{text: text, colour: c} }

// plain returns a cell without colour.
func plain(text string) cell { return cell{text: text} }

// labeled returns a row for each cell. Only the first row has the label.
func labeled(label string, cells ...cell) (rows [][]cell) {
	for _, c := range cells {
		rows = append(rows, []cell{cyan.cell(label), c})
		label = ""
	}
	return rows
}

// plainCells returns cells without colour.
func plainCells(texts ...string) []cell {
	cells := make([]cell, len(texts))
	for i, t := range texts {
		cells[i].text = t
	}
	return cells
}

// writeGrid prints rows in aligned columns, with each line prefixed by indent. On a terminal, a last column that is too
// long is wrapped.
func writeGrid(w io.Writer, indent string, rows [][]cell) error {
	return writeLines(w, gridLines(w, indent, rows, wrapCell))
}

// writeList is like writeGrid but keeps each row on one line. On a terminal, a last column that is too long is
// truncated.
func writeList(w io.Writer, indent string, rows [][]cell) error {
	return writeLines(w, gridLines(w, indent, rows, truncateCell))
}

func writeLines(w io.Writer, lines []string) error {
	for _, line := range lines {
		if _, err := fmt.Fprintln(w, line); err != nil {
			return err
		}
	}
	return nil
}

// gridLines returns rows as aligned lines to be printed to w. If w is a terminal, fit makes the last cell of each row
// fit the terminal's width; start is the column at which that cell starts.
func gridLines(w io.Writer, indent string, rows [][]cell, fit func(text string, start, width int) string) []string {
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
		line, start := indent, len(indent)
		for i, c := range row[:len(row)-1] {
			padding := widths[i] - utf8.RuneCountInString(c.text) + columnGap
			line += c.colour.paint(w, c.text) + strings.Repeat(" ", padding)
			start += widths[i] + columnGap
		}
		last := row[len(row)-1]
		if width := widthOf(w); width > 0 {
			last.text = fit(last.text, start, width)
		}
		lines = append(lines, strings.TrimRight(line+last.colour.paint(w, last.text), " "))
	}
	return lines
}

// minLastColumn is how much of the last column is always shown, even if the line is then too long for the terminal.
const minLastColumn = 10

func truncateCell(text string, start, width int) string {
	return truncate(text, max(width-start, minLastColumn))
}

// overflowIndent is the indent of a last cell that is printed below its row because it does not fit.
const overflowIndent = 6

// wrapCell breaks text between words. If the cell's column has less than half of the terminal's width, all of the text
// goes below the row.
func wrapCell(text string, start, width int) string {
	if utf8.RuneCountInString(text) <= width-start {
		return text
	}
	if width-start >= width/2 {
		return strings.Join(wrap(text, width-start), "\n"+strings.Repeat(" ", start))
	}
	below := "\n" + strings.Repeat(" ", overflowIndent)
	return below + strings.Join(wrap(text, width-overflowIndent), below)
}

// writeYAML prints v as YAML, whatever --output says.
func writeYAML(w io.Writer, v any) error { return (&Output{value: "yaml"}).encode(w, v) }
