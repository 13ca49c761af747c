package claims

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/node/status"
)

func TestVolumeListFromBeforeAPublishIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		engine := runtimetest.NewFake()
		engine.SetVolumeDir(t.TempDir())
		m := New(&hook.Node{Status: status.NewManager("n1", nil, nil)}, engine)
		before := m.countRelists(0)
		pv := corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv"}}
		engine.PutVolume(&pv)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_ = m.Report(ctx) // there is no server
		m.reportNames(before, nil)
		if !slices.Equal(m.present, []string{"pv"}) {
			t.Errorf("the last list is %q, want pv", m.present)
		}
	})
}
