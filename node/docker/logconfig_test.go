package docker

import (
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/google/go-cmp/cmp"
)

func TestLogDriverLocalKeepsOptions(t *testing.T) {
	r := &logReader{engine: &engine{}}
	r.engine.settings.Store(&engineSettings{logDriver: "local"})
	given := r.sandboxLogConfig()
	given.Config = map[string]string{"max-file": "1", "compress": "false"}
	options := map[string]string{"max-size": "10485760", "max-file": "2", "compress": "false"}
	if diff := cmp.Diff(container.LogConfig{Type: "local", Config: options}, withLogLimits(given)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
