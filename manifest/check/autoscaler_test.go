package check_test

import (
	"fmt"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestAutoscalersOfOneWorkloadAreNoted(t *testing.T) {
	var l load.Loader
	set, problems, err := l.Load(t.Context(),
		load.Files(loadtest.ReadArchive(t, "../load/testdata/corpus/185-autoscalers.txtar").Files, ""))
	if err != nil || len(problems) > 0 {
		t.Fatal(problems, err)
	}
	const want = "[a.yaml:22:59: HorizontalPodAutoscaler default/queue: spec.scaleTargetRef.name: " +
		"Deployment default/web is also scaled by HorizontalPodAutoscaler default/web at a.yaml:10: " +
		"the higher replica count wins; check the name, or merge the two autoscalers]"
	if got := fmt.Sprint(set.Notes); got != want {
		t.Errorf("notes:\n got %s\nwant %s", got, want)
	}
}
