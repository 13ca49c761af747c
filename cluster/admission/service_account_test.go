package admission

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestServiceAccountAdmissionAndUndo(t *testing.T) {
	registry := []corev1.LocalObjectReference{{Name: "registry"}}
	own := []corev1.LocalObjectReference{{Name: "own"}}
	policy := &Policy{Accounts: true}
	policy.Add(&corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "puller"}, ImagePullSecrets: registry})
	policy.Add(&corev1.ServiceAccount{
		ObjectMeta:                   metav1.ObjectMeta{Name: "quiet"},
		AutomountServiceAccountToken: new(false),
	})
	spec := func(account string, automount *bool, secrets []corev1.LocalObjectReference) corev1.PodSpec {
		return corev1.PodSpec{
			ServiceAccountName:           account,
			AutomountServiceAccountToken: automount,
			ImagePullSecrets:             secrets,
		}
	}
	yes, no := new(true), new(false)
	for name, tc := range map[string]struct {
		declared, want corev1.PodSpec
		recorded       bool
	}{
		"no account":           {spec("", nil, nil), spec("default", yes, nil), false},
		"the Pod opts out":     {spec("", no, nil), spec("default", no, nil), false},
		"the account opts out": {spec("quiet", nil, nil), spec("quiet", nil, nil), false},
		"the Pod overrides":    {spec("quiet", yes, nil), spec("quiet", yes, nil), false},
		"pull Secrets":         {spec("puller", nil, nil), spec("puller", yes, registry), true},
		"the Pod's own Secrets win": {
			spec("puller", no, own), spec("puller", no, own), false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			pod := &corev1.Pod{Spec: tc.declared}
			policy.Admit(pod)
			if diff := cmp.Diff(tc.want, pod.Spec); diff != "" || (len(pod.Annotations) > 0) != tc.recorded {
				t.Errorf("annotations %v; spec (-want +got):\n%s", pod.Annotations, diff)
			}
			bare := *Undo(pod)
			if diff := cmp.Diff(tc.declared, bare.Spec); diff != "" {
				t.Errorf("after Undo (-want +got):\n%s", diff)
			}
			Redo(&bare, pod)
			if diff := cmp.Diff(tc.want, bare.Spec); diff != "" {
				t.Errorf("after Redo (-want +got):\n%s", diff)
			}
		})
	}
}
