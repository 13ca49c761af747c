package convert

import (
	_ "embed"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

//go:embed keys.txt
var keysText string

// keyStatus is the first character of a row of keys.txt.
type keyStatus byte

const (
	keySupported keyStatus = '+'
	keyNoEffect  keyStatus = '~'
	keyRefused   keyStatus = '!'
)

// keyRow says what happens to a key of the Compose specification.
type keyRow struct {
	status keyStatus
	path   string // with * for a name, and nothing for the index in a list
	text   string
}

// keyRows returns the rows of keys.txt, in their order.
func keyRows() (rows []keyRow) {
	prefix := ""
	for line := range strings.Lines(keysText) {
		switch line = strings.TrimSpace(line); {
		case line == "" || line[0] == '#':
		case line[0] == '[':
			prefix = strings.Trim(line, "[]")
		default:
			path, text, _ := strings.Cut(line[2:], ": ")
			rows = append(rows, keyRow{keyStatus(line[0]), prefix + path, text})
		}
	}
	return rows
}

// keyTable has the rows by their path. The paths that end in * have an empty row.
var keyTable = sync.OnceValue(func() map[string]keyRow {
	table := map[string]keyRow{}
	for _, row := range keyRows() {
		table[row.path] = row
		if i := strings.LastIndex(row.path, ".*."); i >= 0 {
			table[row.path[:i]+".*"] = keyRow{status: keySupported}
		}
	}
	return table
})

// checkKeys notes or refuses the keys that the table does not support, unless the conversion has already done so.
func (r *report) checkKeys() { r.checkKeysBelow(r.project.Tree, nil, "") }

func (r *report) checkKeysBelow(v *yamltree.Value, key project.Key, path string) {
	for i, item := range v.Items {
		if v.Type == yamltree.List {
			r.checkKeysBelow(item, key.Child(i), path)
			continue
		}
		name := v.Keys[i].Name
		if _, runs := r.project.Services[name]; path == "services." && !runs {
			continue
		}
		step := name
		if _, isName := keyTable()[path+"*"]; isName {
			step = "*"
		}
		switch row, child := keyTable()[path+step], key.Child(name); {
		case path+step == buildRow:
		case row.status == keySupported:
			r.checkKeysBelow(item, child, path+step+".")
		case row.status == 0 || isUnset(item) || r.isReported(child):
		case row.status == keyNoEffect:
			r.note(object.CodeNoEffect, child, "has no effect: %s", row.text)
		default:
			r.refuse(object.CodeUnsupportedField, child, "is not supported: %s", row.text)
		}
	}
}

// isUnset reports whether a value means the same as omitting its key.
func isUnset(v *yamltree.Value) bool {
	return len(v.Items) == 0 && (v.Type == yamltree.Null || v.Text == "" || v.Text == "false")
}
