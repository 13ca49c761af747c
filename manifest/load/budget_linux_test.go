package load_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// The files take about a hundred times the budget, and nearly all of them start after the load's beginning.
func TestFilesAreChargedTheirCPUTime(t *testing.T) {
	files := map[string][]byte{}
	for i := range 1000 {
		files[fmt.Sprintf("app-%d.yaml", i)] = []byte(loadtest.FourObjects(i))
	}
	l := load.WithBudget(limits.Budget{Bytes: limits.BudgetBytes, Time: 2 * time.Millisecond})
	_, problems, err := l.Load(t.Context(), load.Files(files, ""))
	if err != nil || len(problems) != 1 || problems[0].Code != object.CodeLimitExceeded {
		t.Errorf("got %v, %v; want the budget to be exceeded", problems, err)
	}
}
