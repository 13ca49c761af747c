package decode_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// If the unreadable part of a file has too many words, they are not kept, and any object may be declared there.
func TestUnreadNamesAreBounded(t *testing.T) {
	var text strings.Builder
	text.WriteString("kind: Secret\nmetadata: {name: [\n")
	for i := range 100_000 {
		fmt.Fprintln(&text, "word", i)
	}
	var d decode.Decoder
	data := []byte(text.String())
	yamltree.ParseYAML(data, &d.Problems)
	m := d.FileManifest(data, nil)
	if len(m.Problems) == 0 || !m.Unparsed.All || !m.Unparsed.MayDeclare("Secret", "absent") {
		t.Errorf("%d problems, all %t", len(m.Problems), m.Unparsed.All)
	}
}
