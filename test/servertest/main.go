package servertest

import (
	"flag"
	"strconv"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/engine"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
	"github.com/mainstay-cluster/mainstay/test/tier"
)

// Main is the TestMain of a package that runs servers.
func Main(m *testing.M) {
	load.ServeChild()
	child.Serve(map[string]child.Job{job.Name: engine.Serve})
	tier.PreferSpeed()
	// Most tests wait for timers rather than for the CPU, so more of them run in parallel than there are cores.
	if err := flag.Set("test.parallel", strconv.Itoa(tier.Size(10, 4))); err != nil { // -parallel overrides it
		panic(err)
	}
	m.Run()
}
