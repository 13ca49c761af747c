package load_test

import (
	"os"
	"testing"

	"github.com/mainstay-cluster/mainstay/gitsync/load"
	"github.com/mainstay-cluster/mainstay/gitsync/load/child"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source/helm/engine"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source/helm/job"
)

func TestMain(m *testing.M) {
	load.ServeChild()
	child.Serve(map[string]child.Job{job.Name: engine.Serve})
	os.Exit(m.Run())
}
