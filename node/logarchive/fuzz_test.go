package logarchive

import (
	"io"
	"os"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// FuzzFile checks that each log of an accepted file can be read, and is no longer than the file.
func FuzzFile(f *testing.F) {
	const line = "stdout 2030-01-31T12:00:00Z hello\n"
	f.Add(`{"container": "web", "size": 34}, {"container": "web", "previous": true, "size": 34}`, line+line, 1)
	f.Add(`{"container": "a", "size": -9}, {"container": "b", "size": 43}`, line, 1)
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, sections, logs string, tail int) {
		a := &Archive{dir: dir}
		file := `{"logs": [` + sections + "]}\n" + logs
		if err := os.WriteFile(a.path("uid"), []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		h, err := readHeader(a.path("uid"))
		if err != nil {
			return
		}
		h.Pod.Deleted = time.Now() // or the logs have expired
		a.files = map[types.UID]header{"uid": h}
		for _, s := range h.Logs {
			selection := Selection{UID: "uid", Container: s.Container, Previous: s.Previous}
			r, err := a.Read(selection, runtime.LogOptions{Tail: &tail, Timestamps: true})
			if err != nil {
				t.Fatal(err)
			}
			text, err := io.ReadAll(r)
			r.Close()
			if err != nil || len(text) > len(file)-int(h.size) {
				t.Errorf("the log %+v is %q, with the error %v", s, text, err)
			}
		}
	})
}
