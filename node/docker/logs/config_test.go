package logs

import (
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
)

func TestLogDriverLocalKeepsOptions(t *testing.T) {
	r := &Reader{engine: &engine.Client{}}
	r.engine.Settings.Store(&engine.Settings{LogDriver: "local"})
	given := r.SandboxLogConfig()
	given.Config = map[string]string{"max-file": "1", "compress": "false"}
	options := map[string]string{"max-size": "10485760", "max-file": "2", "compress": "false"}
	if diff := cmp.Diff(container.LogConfig{Type: "local", Config: options}, withLogLimits(given)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
