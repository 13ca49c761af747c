package backup

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func clusterAtLevel(t *testing.T, level int) *state.Snapshot {
	t.Helper()
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "prod"}, Status: object.ClusterStatus{Level: level}}
	return statetest.New(t, cluster).View()
}

// The upgrade tests of test/e2e give such a file to the binary of an earlier release.
func TestBackupForEarlierClientIsComplete(t *testing.T) {
	for level, wantPlaceholder := range map[int]bool{lastStrictLevel: false, object.Level: true} {
		var file bytes.Buffer
		if err := WriteForEarlierClient(&file, Header{Cluster: "prod"}, testCA, clusterAtLevel(t, level)); err != nil {
			t.Fatal(err)
		}
		if got := bytes.Contains(file.Bytes(), []byte(placeholder)); got != wantPlaceholder {
			t.Errorf("level %d: placeholder = %t, want %t", level, got, wantPlaceholder)
		}
		b, err := read(file.Bytes())
		if err != nil {
			t.Fatalf("level %d: %v", level, err)
		}
		if diff := cmp.Diff(testCA, b.CA); diff != "" {
			t.Errorf("level %d: CA (-want +got):\n%s", level, diff)
		}
		if got := tables.Cluster(b.Snapshot).Status.Level; got != level {
			t.Errorf("the cluster is at level %d, want %d", got, level)
		}
	}
}

func TestPlaceholderHasAValidStore(t *testing.T) {
	const emptyCA = 2 // bytes
	if err := state.New(tables.Schema(), time.Now).Restore(bytes.NewBufferString(placeholder[emptyCA:])); err != nil {
		t.Error(err)
	}
}

func TestVerifyAcceptsWhatOnlyANewerVersionCanRead(t *testing.T) {
	body := backupBytes(t)
	body = body[:len(body)-trailerSize]
	newerStore := bytes.Replace(body, []byte("mainstay-snapshot\n\x01"), []byte("mainstay-snapshot\n\x02"), 1)
	newerFormat := bytes.Clone(body)
	newerFormat[len(magic)] = format + 1

	for name, file := range map[string][]byte{"store": sealed(newerStore), "format": sealed(newerFormat)} {
		if _, err := read(file); err == nil {
			t.Errorf("a newer %s was read", name)
		}
		if b, err := verify(bytes.NewReader(file), int64(len(file))); err != nil || b.Header.Cluster != "prod" {
			t.Errorf("a newer %s: %+v, %v, want its header", name, b, err)
		}
		file[len(file)/2]++
		if _, err := verify(bytes.NewReader(file), int64(len(file))); !errors.Is(err, ErrCorrupt) {
			t.Errorf("a newer %s with a changed byte: %v, want ErrCorrupt", name, err)
		}
	}
}
