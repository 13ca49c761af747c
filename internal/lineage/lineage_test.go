package lineage

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func volume(name, generation, restoredFrom, backup string) *corev1.PersistentVolume {
	return &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{
		object.GenerationAnnotation:     generation,
		object.RestoredFromAnnotation:   restoredFrom,
		object.RestoredBackupAnnotation: backup,
	}}}
}

func TestNewest(t *testing.T) {
	backups := []object.BackupSnapshot{
		{ID: "b1", History: "b", Generation: 20},
		{ID: "a2", History: "a", Generation: 10},
		{ID: "a1", History: "a"},
	}
	for name, tc := range map[string]struct {
		volume *corev1.PersistentVolume
		want   string
	}{
		"no volume":                    {nil, "b1"},
		"its own":                      {volume("b", "20", "a", "a1"), "b1"},
		"bound again":                  {volume("a", "30", "", ""), "a2"},
		"replaced since":               {volume("a", "10", "", ""), "b1"},
		"just restored":                {volume("c", "30", "a", "a1"), "a1"},
		"restored by an older version": {volume("c", "30", "a", ""), "a2"},
		"its origin was deleted":       {volume("c", "30", "a", "a0"), ""},
		"other data":                   {volume("c", "30", "", ""), ""},
	} {
		var got string
		if backup := Newest(tc.volume, backups); backup != nil {
			got = backup.ID
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestLossesMergeInAnyOrder(t *testing.T) {
	open, accepted := object.DataLoss{ID: "a"}, object.DataLoss{ID: "a", Accepted: true}
	other := object.DataLoss{ID: "b"}
	for _, order := range [][]object.DataLoss{{open, accepted, other}, {other, accepted, open}} {
		v := &corev1.PersistentVolume{}
		AddLosses(v, order...)
		if diff := cmp.Diff([]object.DataLoss{accepted, other}, Losses(v)); diff != "" {
			t.Error(diff)
		}
		if AddLosses(v, order...) {
			t.Error("known losses change the volume")
		}
	}
}

func TestLossesAreBounded(t *testing.T) {
	v := &corev1.PersistentVolume{}
	for i := range int64(maxLosses + 1) {
		AddLosses(v, object.DataLoss{ID: fmt.Sprint(i), Until: time.Unix(i, 0)})
	}
	if got := Losses(v); len(got) != maxLosses || got[0].ID != "1" {
		t.Errorf("got %v, want all but the oldest", got)
	}
}
