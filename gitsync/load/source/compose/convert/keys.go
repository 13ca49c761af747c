package convert

import (
	_ "embed"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/project"
	"github.com/mainstay-cluster/mainstay/gitsync/load/yamltree"
	"github.com/mainstay-cluster/mainstay/internal/object"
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
func (c *converter) checkKeys() { c.checkKeysBelow(c.project.Tree, nil, "") }

func (c *converter) checkKeysBelow(v *yamltree.Value, key project.Key, path string) {
	for i, item := range v.Items {
		if v.Type == yamltree.List {
			c.checkKeysBelow(item, key.Child(i), path)
			continue
		}
		name := v.Keys[i].Name
		if path == "services." && c.serviceNamed(name) == nil {
			continue // it does not run
		}
		step := name
		if _, isName := keyTable()[path+"*"]; isName {
			step = "*"
		}
		switch row, child := keyTable()[path+step], key.Child(name); {
		case row.status == keySupported:
			c.checkKeysBelow(item, child, path+step+".")
		case row.status == 0 || isUnset(item) || c.isReported(child):
		case row.status == keyNoEffect:
			c.note(object.CodeNoEffect, child, "has no effect: %s", row.text)
		default:
			c.refuse(object.CodeUnsupportedField, child, "is not supported: %s", row.text)
		}
	}
}

// isUnset reports whether a value means the same as omitting its key.
func isUnset(v *yamltree.Value) bool {
	return len(v.Items) == 0 && (v.Type == yamltree.Null || v.Text == "" || v.Text == "false")
}

// isReported reports whether there is a problem or a note about a key, or a key below it.
func (c *converter) isReported(key project.Key) bool {
	return slices.ContainsFunc(c.reported, func(other project.Key) bool {
		return len(other) >= len(key) && slices.Equal(other[:len(key)], key)
	})
}

// written returns the value of a key as the files have it, or nil.
func (c *converter) written(key project.Key) *yamltree.Value {
	v := c.project.Tree
	for _, step := range key {
		if i, err := strconv.Atoi(step); err == nil && v != nil && v.Type == yamltree.List && i < len(v.Items) {
			v = v.Items[i]
		} else {
			v = v.Get(step)
		}
	}
	return v
}
