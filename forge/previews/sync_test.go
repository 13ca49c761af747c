package previews

import (
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

var shop = object.PreviewsSpecs{{Project: "shop"}}

func TestPreviewExpiresAWeekAfterTheLastPush(t *testing.T) {
	var all []object.Preview
	for _, step := range []struct {
		day  int
		head string
		want object.PreviewPhase
	}{
		{1, "a", object.PreviewStarting},
		{5, "b", object.PreviewStarting},
		{11, "", object.PreviewStarting},
		{13, "b", object.PreviewExpired},
		{20, "c", object.PreviewStarting},
	} {
		want := wanted{specs: shop, open: map[int]openPull{7: {branch: "feature", head: step.head}}}
		all = want.records(all, time.Date(2027, 1, step.day, 0, 0, 0, 0, time.UTC))
		if len(all) != 1 || all[0].Phase != step.want {
			t.Errorf("day %d: got %+v, want %s", step.day, all, step.want)
		}
	}
}

func TestManyPullRequestsDisplaceNoPreview(t *testing.T) {
	want := wanted{specs: shop, open: map[int]openPull{}}
	for number := range 3 * maxRecords {
		want.open[number] = openPull{branch: "feature", head: "a"}
	}
	all := want.records([]object.Preview{{Namespace: "shop-pr-1", Pull: 1, Instance: "x"}}, time.Now())
	if len(all) != maxRecords+1 || all[maxRecords].Instance != "x" {
		t.Errorf("got %d records, and the last is %+v", len(all), all[len(all)-1])
	}
}

func TestPreviewExpiresWhileTheGitHostRefusesTheToken(t *testing.T) {
	start := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	all := wanted{specs: shop, open: map[int]openPull{7: {branch: "feature", head: "a"}}}.records(nil, start)
	all[0].Deployed = &object.DeployedPreview{}
	for _, step := range []struct {
		days int
		want object.PreviewPhase
	}{{6, object.PreviewStarting}, {8, object.PreviewExpired}} {
		if all = (wanted{isUnknown: true}).records(all, start.AddDate(0, 0, step.days)); all[0].Phase != step.want {
			t.Errorf("after %d days: got %+v, want %s", step.days, all, step.want)
		}
	}
}

func TestLabelStartsThePreviewOfABotsOldPullRequest(t *testing.T) {
	start := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	var all []object.Preview
	for i, needsLabel := range []bool{true, true, false} {
		want := wanted{specs: shop, open: map[int]openPull{7: {branch: "bump", head: "a", needsLabel: needsLabel}}}
		want.recordsRequests = true
		all = want.records(all, start.AddDate(0, i, 0))
		if isOver(&all[0]) || all[0].RequestedAt.IsZero() != needsLabel {
			t.Errorf("month %d: got %+v", i, all)
		}
	}
}
