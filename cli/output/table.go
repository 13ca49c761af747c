package output

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// Columns selects which columns of a server's table are shown.
type Columns struct {
	Namespace bool   // show the namespace as the first column
	Wide      bool   // also show the columns that the server marks as low priority
	Labels    bool   // show labels as the last column
	Prefix    string // prefix for each name, such as "pod/" if several kinds are shown
}

// TableWriter prints tables of one kind. Its columns never get narrower, so that rows added by a watch line up with the
// earlier rows.
type TableWriter struct {
	W       io.Writer
	Indent  string
	Columns Columns
	grid    grid
	Started bool
}

// columnGap is the number of spaces between columns, as in kubectl.
const columnGap = 3

func (t *TableWriter) Write(table *metav1.Table) error {
	var rows [][]string
	if !t.Started {
		rows = append(rows, t.Columns.header(table))
		t.Started = true
	}
	for _, row := range table.Rows {
		cells, err := t.Columns.cells(table.ColumnDefinitions, row)
		if err != nil {
			return err
		}
		rows = append(rows, cells)
	}
	return t.WriteCells(rows)
}

// WriteCells prints rows. Like kubectl, it neither wraps nor truncates them.
func (t *TableWriter) WriteCells(rows [][]string) error {
	var cells [][]Cell
	for _, row := range rows {
		cells = append(cells, PlainCells(row...))
	}
	unchanged := func(text string, _, _ int) string { return text }
	return WriteLines(t.W, t.grid.lines(t.W, t.Indent, cells, unchanged))
}

func (c Columns) header(table *metav1.Table) []string {
	var row []string
	if c.Namespace {
		row = append(row, "NAMESPACE")
	}
	for _, def := range table.ColumnDefinitions {
		if def.Priority == 0 || c.Wide {
			row = append(row, strings.ToUpper(def.Name))
		}
	}
	if c.Labels {
		row = append(row, "LABELS")
	}
	return row
}

func (c Columns) cells(defs []metav1.TableColumnDefinition, row metav1.TableRow) ([]string, error) {
	var meta metav1.PartialObjectMetadata
	if (c.Namespace || c.Labels) && len(row.Object.Raw) > 0 {
		if err := json.Unmarshal(row.Object.Raw, &meta); err != nil {
			return nil, fmt.Errorf("read a table row's object: %w", err)
		}
	}
	var cells []string
	if c.Namespace {
		cells = append(cells, meta.Namespace)
	}
	for i, def := range defs {
		switch {
		case i >= len(row.Cells) || def.Priority != 0 && !c.Wide:
		case def.Format == "name" || i == 0 && strings.EqualFold(def.Name, "name"):
			cells = append(cells, c.Prefix+TableCellText(row.Cells[i]))
		default:
			cells = append(cells, TableCellText(row.Cells[i]))
		}
	}
	if c.Labels {
		cells = append(cells, labels.FormatLabels(meta.Labels))
	}
	return cells, nil
}

// DropEmptyColumns removes trailing columns that are empty and that the server marks as low priority.
func DropEmptyColumns(table *metav1.Table) {
	last := len(table.ColumnDefinitions) - 1
	hasValue := func(row metav1.TableRow) bool {
		return last < len(row.Cells) && TableCellText(row.Cells[last]) != "<none>"
	}
	for last > 0 && table.ColumnDefinitions[last].Priority != 0 && !slices.ContainsFunc(table.Rows, hasValue) {
		last--
	}
	table.ColumnDefinitions = table.ColumnDefinitions[:last+1]
}

func TableCellText(v any) string {
	switch v := v.(type) {
	case nil:
		return "<none>"
	case string:
		return OneLine(v)
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return fmt.Sprint(v)
}
