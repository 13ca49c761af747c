package engine

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/loader/archive"
)

// FuzzOutline checks that the keys of a template are in their lines, and nested by their indentation.
func FuzzOutline(f *testing.F) {
	f.Add("spec:\n  containers:\n  - image: {{ .Values.image }}\n    env:\n    {{- include \"env\" . }}\n---\na: b")
	f.Fuzz(func(t *testing.T, text string) {
		lines := strings.Split(text, "\n")
		for queue := []*outline{parseOutline(text)}; len(queue) > 0; queue = queue[1:] {
			parent := queue[0]
			for _, child := range parent.children {
				if child.indent <= parent.indent || !strings.Contains(lines[child.line-1], child.key) {
					t.Errorf("%+v is below %+v", child, parent)
				}
			}
			queue = append(queue, parent.children...)
		}
	})
}

// FuzzChartSize checks that Helm never unpacks more from an archive than was counted.
func FuzzChartSize(f *testing.F) {
	var seed bytes.Buffer
	writer := tar.NewWriter(&seed) // writing to memory does not fail
	for _, name := range []string{"app/Chart.yaml", `app\charts\db.tgz`} {
		_ = writer.WriteHeader(&tar.Header{Name: name, Size: 4})
		_, _ = writer.Write([]byte("a: b"))
	}
	_ = writer.Close()
	f.Add(seed.Bytes())
	f.Fuzz(func(t *testing.T, entries []byte) {
		var compressed bytes.Buffer
		zip, _ := gzip.NewWriterLevel(&compressed, gzip.NoCompression)
		_, _ = zip.Write(entries)
		_ = zip.Close()
		var counted, unpacked chartSize
		if counted.addArchive(bytes.NewReader(compressed.Bytes()), 0); counted.exceedsLimits() {
			return
		}
		files, _ := archive.LoadArchiveFiles(&compressed)
		for _, file := range files {
			unpacked.bytes += int64(len(file.Data))
		}
		if len(files) > counted.entries || unpacked.bytes > counted.bytes {
			t.Errorf("Helm unpacks %d bytes in %d files, but %+v was counted", unpacked.bytes, len(files), counted)
		}
	})
}
