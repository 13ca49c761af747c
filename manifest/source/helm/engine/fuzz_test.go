package engine

import (
	"strings"
	"testing"
)

// FuzzOutline checks that the keys of a template are in their lines, and nested by their indentation.
func FuzzOutline(f *testing.F) {
	f.Add("spec:\n  containers:\n  - image: {{ .Values.image }}\n    env:\n    {{- include \"env\" . }}\n---\na: b")
	f.Fuzz(func(t *testing.T, text string) {
		lines := strings.Split(text, "\n")
		for queue := []*outline{parseOutline(text)}; len(queue) > 0; queue = queue[1:] {
			parent := queue[0]
			for _, child := range parent.children {
				if child.indent <= parent.indent || !strings.Contains(lines[child.line-1], child.key) {
					t.Errorf("%+v is below %+v", child, parent)
				}
			}
			queue = append(queue, parent.children...)
		}
	})
}
