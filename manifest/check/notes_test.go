package check_test

import (
	"fmt"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestNotesBeyondLimitAreCounted(t *testing.T) {
	var documents []string
	for i := range manifest.MaxNoteGroups + 3 {
		documents = append(documents, mountOf(fmt.Sprint("p", i), fmt.Sprint("key", i), "configMap: {name: c}"))
	}
	want := append(make([]string, manifest.MaxNoteGroups), "a.yaml: 3 more notes of this kind are not shown")
	loadtest.OneFile(append(documents, loadtest.ConfigMap("c")), want...).Check(t)
}
