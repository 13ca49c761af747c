package build

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

type textLog struct{ strings.Builder }

func (*textLog) Close() error { return nil }

func TestP11SecretsAreHiddenWhereverOutputIsSplit(t *testing.T) {
	secrets := map[string][]byte{"token": []byte("QZJX-KQZV-JXQZ"), "file": []byte("{\n  \"key\": \"XJZQ-VZQK\"\n}\n")}
	text := "a QZJX-KQZV-JXQZ b\n{\n  \"key\": \"XJZQ-VZQK\"\n}\nUVpKWC1LUVpWLUpYUVo=\n" +
		strings.Repeat("-.QZJX-KQZV-JXQZ", maxLineBytes/8) // one long line, without an end
	for _, size := range []int{7, 1000, len(text)} {
		log := &textLog{}
		out := newOutput(log, secrets, nil)
		for chunk := range slices.Chunk([]byte(text), size) {
			out.add(runtime.BuildProgress{Step: "run", Stream: runtime.Stdout, Output: chunk})
			out.add(runtime.BuildProgress{Step: "run", Stream: runtime.Stderr, Output: []byte("!")})
		}
		out.finish(nil)
		const start = "#1 a (hidden) b\n#1 {\n#1   (hidden)\n#1 }\n#1 (hidden)=\n"
		if got := log.String(); strings.ContainsAny(got, "QZJXKV") || !strings.HasPrefix(got, start) {
			t.Errorf("with chunks of %d bytes, a part of a secret is left, or the log begins with %.80q", size, got)
		}
	}
}

func TestP11StepsAndFailureHidePasswords(t *testing.T) {
	log := &textLog{}
	out := newOutput(log, nil, map[string]string{"NPM_TOKEN": "hunter2-a", "VERSION": "1.2.3"})
	const address = " https://ci:hunter2-b@example.com"
	padding := strings.Repeat("x", object.MaxBuildStepBytes-strings.Index(address, "@"))
	out.add(runtime.BuildProgress{Step: "1", Name: "RUN echo hunter2-a 1.2.3"})
	out.add(runtime.BuildProgress{Step: "2", Name: padding + address})
	out.add(runtime.BuildProgress{Step: "2", Output: []byte("using hunter2-a" + address + "\n")})
	failure := out.finish(&object.BuildFailure{Message: `process "git clone` + address + `" did not complete`})
	got := fmt.Sprint(out.currentSteps(), failure, log)
	if strings.Contains(got, "hunter2") || !strings.Contains(got, "1.2.3") {
		t.Errorf("the build shows %s", got)
	}
}

// printWithSecret returns a function that prints one line in a build whose secret has a number of lines.
func printWithSecret(lines int) func() {
	var secret []byte
	for i := range lines {
		secret = fmt.Appendf(secret, "%x\n", sha256.Sum256(fmt.Append(nil, i)))
	}
	log := &textLog{}
	out := newOutput(log, map[string][]byte{"ca": secret}, nil)
	return func() {
		log.Reset()
		out.add(runtime.BuildProgress{Step: "run", Output: []byte("compiling module 7 of the application\n")})
	}
}

func TestOutputLineCostsNoMoreWithALargeSecret(t *testing.T) {
	small := testing.AllocsPerRun(10, printWithSecret(1))
	if large := testing.AllocsPerRun(10, printWithSecret(1000)); large > 2*small {
		t.Errorf("a line takes %.0f allocations, and %.0f with a small secret", large, small)
	}
}

func BenchmarkOutputLine(b *testing.B) {
	for _, lines := range []int{1, 50, 5000} {
		b.Run(fmt.Sprint("secretLines=", lines), func(b *testing.B) {
			printLine := printWithSecret(lines)
			for b.Loop() {
				printLine()
			}
		})
	}
}
