package health

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
)

func unreadable(record, of string) string {
	return "the " + record + " of " + of + " is unreadable, so Mainstay lacks what it has recorded there: " +
		"please report this"
}

func TestP15UnreadableRecordIsAFinding(t *testing.T) {
	s := newShop(t)
	change(s, "web", func(svc *corev1.Service) { svc.Annotations = map[string]string{traffic.BalancerRecord.Key: "{"} })
	cause := unreadable("annotation mainstay.dev/load-balancer", "Service shop/web")
	s.expect(Degraded, cause)
	s.monitor = NewMonitor(s.store)
	s.expect(Degraded, cause)
	change(s, "web", func(svc *corev1.Service) { svc.Annotations = nil })
	s.expect(Healthy)

	change(s, "n1", func(n *corev1.Node) {
		n.Status.Conditions = append(n.Status.Conditions, corev1.NodeCondition{Type: "PortsListening", Message: "22"})
	})
	s.expect(Degraded, unreadable("condition PortsListening", "Node n1"))
}

func TestP16NextCommitEndsTheFindingOfARevision(t *testing.T) {
	s := newShop(t)
	notes := map[string]string{object.NotesRecord.Key: "{"}
	s.create(&object.Revision{ObjectMeta: metav1.ObjectMeta{Name: "first", Annotations: notes}})
	s.expect(Degraded, unreadable("annotation mainstay.dev/notes", "Revision first"))
	s.create(&object.Revision{ObjectMeta: metav1.ObjectMeta{Name: "second"}})
	change(s, "prod", func(c *object.Cluster) { c.Status.Revision = "second" })
	s.expect(Healthy)
}

func TestP13UnreadableLossesMustBeAccepted(t *testing.T) {
	s := newShop(t)
	claim, _ := state.Get[*corev1.PersistentVolumeClaim](s.store.View(), state.Key{Namespace: "shop", Name: "data"})
	change(s, "pv1", func(v *corev1.PersistentVolume) {
		v.Spec.ClaimRef.UID = claim.UID
		v.Annotations = map[string]string{object.DataLossAnnotation: `[{"id":`}
	})
	isLoss := func(f Finding) bool { return strings.Contains(f.Cause, "may have lost writes") }
	if findings := s.report().Findings; !slices.ContainsFunc(findings, isLoss) {
		t.Fatalf("no loss is reported: %v", findings)
	}
	change(s, "pv1", func(v *corev1.PersistentVolume) { lineage.AcceptLosses(v) })
	s.expect(Healthy)
}
