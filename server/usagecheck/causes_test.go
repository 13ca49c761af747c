package usagecheck

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
)

var database = health.Ref{Kind: "Service", Namespace: "shop", Name: "db"}

// tiers returns the Services and Pods of the site. Only db has a claim.
func tiers() (objects []object.Object) {
	for name, uses := range map[string]string{"web": "api", "api": "web, db", "db": ""} {
		meta := metav1.ObjectMeta{Namespace: "shop", Name: name, Labels: map[string]string{"app": name}}
		pod := &corev1.Pod{ObjectMeta: meta}
		pod.Annotations = map[string]string{object.UsesAnnotation: uses}
		if name == database.Name {
			pod.Spec.Volumes = []corev1.Volume{{Name: "data"}}
			pod.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: data.Name}
		}
		svc := &corev1.Service{ObjectMeta: meta, Spec: corev1.ServiceSpec{Selector: meta.Labels}}
		objects = append(objects, pod, svc)
	}
	return objects
}

func TestHostErrorsLeadToTheirCause(t *testing.T) {
	view := newStore(t, siteObjects()...).View()
	for _, root := range []health.Ref{database, data} {
		now := time.Now()
		c := newChecker(&usage.Table{}, nil, now)
		cause := health.Check{Subject: root, State: health.Down}
		for range 3 {
			now = now.Add(usage.ReportInterval)
			c.update(view, receive(c.table, 'X'), health.NewChecks("", now, cause), now)
		}
		all := health.NewChecks("", now, cause, c.failing[site])
		if f, _ := all.Explain(site, nil); f.Root != root {
			t.Errorf("the root is %s, want %s: %s", f.Root, root, f.Cause)
		}
		if f, _ := all.Explain(site, func(r health.Ref) bool { return r.Kind != "Pod" }); f.Root != site {
			t.Errorf("P14: a user who may not read Pods learns that they use %s", f.Root)
		}
	}
}
