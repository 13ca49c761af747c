package buildkit

import (
	"strings"
	"testing"
)

// FuzzLineOfStep checks that the line of a failed step is one of the Dockerfile's instructions.
func FuzzLineOfStep(f *testing.F) {
	f.Add("FROM golang AS build\n# c\nRUN --network=none \\\n  make\nFROM scratch\nCOPY a b", "[build 2/2] RUN make")
	f.Add("FROM alpine", "[internal] load metadata for alpine:latest")
	f.Fuzz(func(t *testing.T, dockerfile, step string) {
		isTrigger(step)
		lines := strings.Split(dockerfile, "\n")
		line := lineOfStep(dockerfile, step, (&Error{Step: step}).Image())
		if line < 0 || line > len(lines) || line > 0 && strings.TrimSpace(lines[line-1]) == "" {
			t.Errorf("the step is in line %d", line)
		}
	})
}
