package simulation

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func TestMain(m *testing.M) { servertest.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
