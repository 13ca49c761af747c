package logs

import (
	"context"
	"maps"

	"github.com/docker/docker/api/types/container"
)

const (
	// The kubelet keeps 5 files of 10 MiB. The size is in bytes because the engine reads "10m" as ten million.
	podLogSize  = "10485760"
	podLogFiles = "5"

	jsonLogs  = "json-file"
	localLogs = "local"
)

// SandboxLogConfig returns the log configuration of a sandbox, which writes no output. It has no options, so the engine
// fills in the options that its operator has configured. The engine does not reveal those options in any other way.
//
// The engine's default driver is kept only if it writes files. With any other driver, Pods might not start while a log
// collector is down, and their logs might not be readable.
func (lr *Reader) SandboxLogConfig() container.LogConfig {
	if lr.engine.CurrentSettings().LogDriver == localLogs {
		return container.LogConfig{Type: localLogs}
	}
	return container.LogConfig{Type: jsonLogs}
}

// ContainerLogConfig returns the log configuration for a container in a sandbox. If the sandbox cannot be inspected,
// the operator's options are unknown and the default limits apply.
func (lr *Reader) ContainerLogConfig(ctx context.Context, sandboxID string) container.LogConfig {
	sandbox, err := lr.engine.Inspect(ctx, sandboxID)
	if err != nil || sandbox.ContainerJSONBase == nil || sandbox.HostConfig == nil {
		return withLogLimits(lr.SandboxLogConfig())
	}
	return withLogLimits(sandbox.HostConfig.LogConfig)
}

// withLogLimits adds the limits that a log configuration lacks.
func withLogLimits(given container.LogConfig) container.LogConfig {
	options := map[string]string{"max-size": podLogSize, "max-file": podLogFiles}
	maps.Copy(options, given.Config)
	if options["max-file"] == "1" {
		options["max-file"] = "2" // with one file, a rotation drops the whole log and can stall its followers
	}
	return container.LogConfig{Type: given.Type, Config: options}
}

// RouterLogConfig returns the log configuration of an HTTP router. Its log takes 30 MB at most.
func RouterLogConfig() container.LogConfig {
	return container.LogConfig{Type: jsonLogs, Config: map[string]string{"max-size": "10m", "max-file": "3"}}
}
