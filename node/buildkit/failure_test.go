package buildkit

import (
	"strings"
	"testing"
)

func TestFailedStepIsFoundInDockerfile(t *testing.T) {
	const dockerfile = `# comment
FROM --platform=linux/amd64 golang AS Tools
ENV A=1
run true && \
    # comment
    false
FROM tools
WORKDIR /app
COPY . .
FROM scratch AS last
COPY --from=tools /a /a`
	for step, want := range map[string]int{
		"[tools 2/2] RUN true &&     false":                            4,
		"[stage-1 2/2] COPY . .":                                       9,
		"[last 1/1] COPY --from=tools /a /a":                           11,
		"[internal] load metadata for docker.io/library/golang:latest": 2,
		"exporting to image":                                           0,
		"":                                                             0,
	} {
		failure := Error{Step: step}
		failure.locate(dockerfile)
		if failure.Line != want {
			t.Errorf("%q is at line %d, want %d", step, failure.Line, want)
		}
	}
}

func TestSyntaxLineIsSuggestedOnlyForNewerSyntax(t *testing.T) {
	for dockerfile, want := range map[string]bool{
		"FROM a\nCOPY --link a b":                               true,
		"FROM a\nRUN <<EOF\ntrue\nEOF":                          true,
		"FROM a\nCOPI a b":                                      false,
		"# syntax=docker/dockerfile:1\nFROM a\nCOPY --link a b": false,
	} {
		failure := Error{Message: "dockerfile parse error line 2: unknown"}
		failure.locate(dockerfile)
		if strings.Contains(failure.Message, "# syntax") != want || failure.Line != 2 {
			t.Errorf("%q: line %d: %s", dockerfile, failure.Line, failure.Message)
		}
	}
}

func TestTriggersAreRecognized(t *testing.T) {
	for step, want := range map[string]bool{
		"[2/2] ONBUILD COPY . /app":              true,
		"[web  2/10] ONBUILD ADD . /app":         true,
		"[2/1] COPY . /app":                      true,
		"[2/2] ONBUILD COPY --from=tools /a /a":  false,
		"[2/2] ONBUILD RUN make":                 false,
		"[2/2] RUN echo ONBUILD COPY is not run": false,
	} {
		if got := isTrigger(step); got != want {
			t.Errorf("isTrigger(%q) = %t", step, got)
		}
	}
}

func TestOutageIsOnlyThatOfARegistry(t *testing.T) {
	const metadata, run = "[internal] load metadata for example.com:500/base:503", "[2/2] RUN make"
	for _, tc := range []struct {
		step, message string
		want          bool
	}{
		{metadata, "unexpected status from HEAD request to https://example.com/v2: 503 Service Unavailable", true},
		{metadata, "unexpected status code [manifests 1]: 429 Too Many Requests", true},
		{metadata, "failed to do request: dial tcp: lookup example.com: no such host", true},
		{metadata, "net/http: TLS handshake timeout", true},
		{run, "failed to copy: httpReadSeeker: failed open: unexpected status code: 502 Bad Gateway", true},
		{metadata, "example.com:500/base:503: not found", false},
		{metadata, "unexpected status from HEAD request: 401 Unauthorized", false},
		{run, `process "/bin/sh -c cat <<EOF" did not complete successfully: exit code: 1`, false},
	} {
		if got := (&Error{Step: tc.step, Message: tc.message}).IsOutage(); got != tc.want {
			t.Errorf("IsOutage = %t for %s", got, tc.message)
		}
	}
}
