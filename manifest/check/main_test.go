package check_test

import (
	"os"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
)

func TestMain(m *testing.M) {
	load.ServeChild()
	os.Exit(m.Run())
}
