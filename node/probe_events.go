package node

// actionProbeRestart is the action of a Killing Event whose cause is a failed startup or liveness probe. Servers read
// it (see state/tables), so it must not change.
const actionProbeRestart = "RestartAfterFailedProbe"

// Servers match on these messages, so they must not be reworded.
const (
	// Servers that predate actionProbeRestart search Killing Events for " probe, ".
	messageProbeRestart = "Container %s failed %s probe, will be restarted"

	// A probe's output may contain secrets. containeroutput.EventWithoutOutput keeps only the texts that it recognizes.
	messageProbeFailed   = "%s probe failed: %s"
	messageProbeWarning  = "%s probe warning: %s"
	messageProbeTimeout  = "no response within %s"
	messageProbeExitCode = "command exited with %d"
	messageGRPCFailed    = "health of service %q at %s: %w"
	messageGRPCUnhealthy = "service unhealthy (responded with %q)"
)
