package gitsync_test

import (
	"flag"
	"os"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/test/tier"
)

func TestMain(m *testing.M) {
	load.ServeChild()
	tier.PreferSpeed()
	// Most tests wait for polls and retries, so run more of them at a time than there are cores. -parallel overrides
	// it.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}
