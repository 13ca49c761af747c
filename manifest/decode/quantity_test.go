package decode_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestAbsurdQuantitiesAreRejected(t *testing.T) {
	const pod = "{apiVersion: v1, kind: Pod, metadata: {name: a}, " +
		"spec: {containers: [{name: a, image: 'a:1', resources: {%s}}], volumes: [{name: v, emptyDir: {%s}}]}}"
	const outOfRange, pageSize = "is out of range: a quantity may have at most", "must name a page size"
	for _, tc := range []struct{ resources, emptyDir, want string }{
		{"limits: {cpu: '1e-999999999'}", "", outOfRange},
		{"limits: {cpu: 1e-999999999}", "", outOfRange},
		{"limits: {cpu: ' 1e999999999 '}, requests: {cpu: 1}", "", outOfRange},
		{"", "sizeLimit: '" + strings.Repeat("9", 500_000) + "'", outOfRange},
		{"limits: {cpu: 1, hugepages-1e-999999999: 1}", "", pageSize},
		{"limits: {cpu: 1, hugepages-1e90: 1}", "", pageSize},
		{"", "medium: HugePages-1e-999999999", "no container of the Pod requests"},
	} {
		got := loadtest.ProblemsOf(t, map[string]string{"a.yaml": fmt.Sprintf(pod, tc.resources, tc.emptyDir)})
		if !strings.Contains(got, tc.want) {
			t.Errorf("%s%.50s: %s, want %q", tc.resources, tc.emptyDir, got, tc.want)
		}
	}
}

func TestRulesDoNotComputeWithAbsurdQuantities(t *testing.T) {
	for rule, want := range map[string]string{
		"!isQuantity(self.a) && isQuantity('1Gi') && !isQuantity('big')": "[]",
		"quantity(self.a).isLessThan(quantity('1'))":                     "has a quantity that is out of range",
	} {
		_, problems, err := new(load.Loader).Load(t.Context(), loadtest.TreeWithRule(rule, "{a: '1e-999999999'}"))
		if err != nil || !strings.Contains(fmt.Sprint(problems), want) {
			t.Errorf("%s: problems %v and error %v, want %q", rule, problems, err, want)
		}
	}
}
