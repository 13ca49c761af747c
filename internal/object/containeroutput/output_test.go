package containeroutput_test

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object/containeroutput"
)

func TestProbeEventsOmitContainerOutput(t *testing.T) {
	const failed = "Liveness probe failed"
	for why, want := range map[string]string{
		"db://u:hunter2@db":                            "",
		"connection refused\nhunter2":                  "",
		"command exited with 12345678":                 "",
		`Get "http://a/": malformed HTTP response "x"`: "",
		"gRPC status 2: hunter2":                       "",
		"command exited with 1":                        ": command exited with 1",
		"no answer within 1m30s":                       ": no answer within 1m30s",
		"HTTP probe failed with statuscode: 503":       ": HTTP probe failed with statuscode: 503",

		`Get "http://a/?key=hunter2": dial tcp 10.0.0.1:80: connect: connection refused`: ": connection refused",
	} {
		got := containeroutput.EventWithoutOutput("Unhealthy", failed+": "+why)
		if got != failed+want || containeroutput.EventWithoutOutput("Unhealthy", got) != got {
			t.Errorf("%q becomes %q, want %q", why, got, failed+want)
		}
	}
	const redirected = "Readiness probe warning: Probe terminated redirects, Response body: hunter2"
	if got := containeroutput.EventWithoutOutput("ProbeWarning", redirected); got != "Readiness probe warning" {
		t.Errorf("the warning is %q", got)
	}
}

func TestOldTextsAreCutWhereOutputMayBegin(t *testing.T) {
	const web = "Deployment a/web: 0 of 1 updated Pods available: Pod web-1"
	for kept, cut := range map[string]string{
		web:                                   ": hunter2 (and 1 more)",
		web + ": CrashLoopBackOff":            ": hunter2\nPod x: ImagePullBackOff",
		web + ": CrashLoopBackOff: OOMKilled": ": hunter2",
		web + ": running, not ready: Readiness probe failed": ": hunter2",
		web + ": ImagePullBackOff: no such image":            "",
		web + ": running, not ready (and 2 more)":            "",
		"Pod a/tool failed":                                  ": hunter2",
		"Job a/j failed: Pod j-1 exited with code 3":         ": ErrImage | hunter2 (1 Pod failed)",
		"Pod j-1 exited with code 137 (OOMKilled)":           ": hunter2",
		"Pod j-1 exited with code 3 (1 Pod failed)":          "",
		"Pod j-1 did not finish":                             ": hunter2",
		"it was interrupted: Pod j-1: node n1 is lost":       "",
		"it would delete 30 of 40 objects":                   "",
	} {
		got := containeroutput.OldTextWithoutOutput(kept + cut)
		if got != kept || containeroutput.OldTextWithoutOutput(got) != got {
			t.Errorf("%q becomes %q, want %q", kept+cut, got, kept)
		}
	}
}
