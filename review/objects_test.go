package review

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/plan"
)

func TestLongValuesAreShownWhereTheyDiffer(t *testing.T) {
	lines := strings.Repeat(`größe 1;\n`, 50)
	got := fieldText(plan.FieldChange{Old: lines + "listen 80;" + lines, New: lines + "listen 8080;" + lines})
	if !strings.HasPrefix(got, "`…") || !strings.Contains(got, "listen 80;") || !strings.Contains(got, "listen 8080;") {
		t.Errorf("the change reads %s", got)
	}
}
