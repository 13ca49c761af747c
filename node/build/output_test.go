package build

import (
	"slices"
	"strings"
	"testing"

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
		out := newOutput(log, secrets)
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
