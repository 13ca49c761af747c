package load_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// manyInOneFile returns a manifest of at least this size with one list of ConfigMaps.
func manyInOneFile(bytes int) string {
	var b strings.Builder
	b.WriteString("apiVersion: v1\nkind: List\nitems:\n")
	for i := 0; b.Len() < bytes; i++ {
		fmt.Fprintf(&b, "- apiVersion: v1\n  kind: ConfigMap\n  metadata:\n    name: c%d\n", i)
		fmt.Fprintf(&b, "  data:\n    text: %s\n", strings.Repeat("word ", 40))
	}
	return b.String()
}

// The time to load a large file must not grow faster than the file. The same holds for the time to find the places of
// fields in it, which happens for each problem of a plan.
func TestLargeFilesCostNoMoreThanTheirObjects(t *testing.T) {
	cost := func(bytes int) time.Duration {
		start := loadtest.CPUTime(t)
		set, problems := loadtest.Load(t, map[string]string{"a.yaml": manyInOneFile(bytes)})
		if len(problems) > 0 || len(set.Objects) < bytes/400 {
			t.Fatalf("%d objects, problems %.300q", len(set.Objects), problems)
		}
		for i := 0; i < len(set.Objects); i += 256 {
			o := set.Objects[i]
			if _, line, column := o.Position("data[text]"); line != o.Line+5 || column != 5 {
				t.Fatalf("object %d at line %d has its text at %d:%d", i, o.Line, line, column)
			}
		}
		return loadtest.CPUTime(t) - start
	}
	few, many := cost(1<<20), cost(4<<20)
	if many > 12*few {
		t.Errorf("1 MiB cost %v, 4 MiB %v", few, many)
	}
}
