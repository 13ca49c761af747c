package decode

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// If the unreadable part of a file has too many words, they are not kept, and any object may be declared there.
func TestUnreadNamesAreBounded(t *testing.T) {
	var text strings.Builder
	text.WriteString("kind: Secret\nmetadata: {name: [\n")
	for i := range 2 * maxUnparsed {
		fmt.Fprintln(&text, "word", i)
	}
	var d Decoder
	data := []byte(text.String())
	yamltree.ParseYAML(data, &d.Problems)
	m := d.FileManifest(data, nil)
	if len(m.Problems) == 0 || !m.Unparsed.MayDeclare("Secret", "word") || len(m.Unparsed.names) > maxUnparsed {
		t.Errorf("%d problems, %d names, all %t", len(m.Problems), len(m.Unparsed.names), m.Unparsed.All)
	}
}
