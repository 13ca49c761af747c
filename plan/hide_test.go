package plan_test

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/plan"
)

func TestP11ManifestHidesPasswordsInArguments(t *testing.T) {
	const manifest = `{"args":["redis-server","--requirepass","sunshine","--port","6379"]}`
	const want = `{"args":["redis-server","--requirepass","(hidden)","--port","6379"]}`
	if got := string(plan.HideBySecretName([]byte(manifest))); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
