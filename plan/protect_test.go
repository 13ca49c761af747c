package plan_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const keepPolicy = "annotations: {helm.sh/resource-policy: keep}"

var (
	shopFile  = [2]string{"ns.yaml", namespaceShop}
	otherFile = [2]string{"other.yaml", "{apiVersion: v1, kind: ConfigMap, metadata: {name: o, namespace: default}}"}
)

// markedFile returns the ConfigMap shop/c with more metadata.
func markedFile(metadata string) [2]string {
	return [2]string{"c.yaml", strings.Replace(configShop, "name: c,", "name: c, "+metadata+",", 1)}
}

// storeWithoutHolds returns a store whose cluster has holdDeletions: false.
func storeWithoutHolds(t *testing.T) *state.Store {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Status.Level, cluster.Spec.HoldDeletions = object.Level, new(false)
	return statetest.New(t, cluster)
}

func holdFor(t *testing.T, s *state.Store, files tree) *plan.Hold {
	t.Helper()
	p, problems := plan.Compute(files.desired(t), rules, s.View())
	if len(problems) > 0 {
		t.Fatalf("problems: %v", problems)
	}
	return plan.HoldOf(&p, s.View(), "")
}

func TestProtectedObjectDeletionIsAlwaysHeld(t *testing.T) {
	for metadata, held := range map[string]bool{
		keepPolicy: true,
		"annotations: {argocd.argoproj.io/sync-options: 'Replace=true, Prune=false'}": true,
		"annotations: {argocd.argoproj.io/sync-options: Delete=false}":                true,
		"annotations: {kustomize.toolkit.fluxcd.io/prune: Disabled}":                  true,
		"labels: {kustomize.toolkit.fluxcd.io/prune: disabled}":                       true,
		"labels: {kustomize.toolkit.fluxcd.io/prune: enabled}":                        false,
		"annotations: {argocd.argoproj.io/sync-options: PruneLast=false}":             false,
	} {
		s := storeWithoutHolds(t)
		activate(t, s, tree{otherFile, shopFile, markedFile(metadata)}, commitA)
		for confirm, files := range map[string]tree{
			"Delete-Objects: 1": {otherFile, shopFile},
			"Delete-Objects: 2": {otherFile},
		} {
			switch hold := holdFor(t, s, files); {
			case (hold != nil) != held:
				t.Errorf("%s: hold %+v, want one: %t", metadata, hold, held)
			case hold == nil:
			case hold.Confirm != confirm+" (cluster home)",
				!hold.ConfirmedBy(confirm), hold.ConfirmedBy("remove it"),
				!strings.Contains(hold.Reason(), "protected ConfigMap shop/c ("):
				t.Errorf("%s: %s; %s", metadata, hold.Reason(), hold.Confirm)
			}
		}
	}
}

func TestProtectedClaimHoldsNamespaceDeletion(t *testing.T) {
	s := storeWithoutHolds(t)
	activate(t, s, tree{otherFile, shopFile}, commitA)
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data-db-0"}}
	claim.Annotations = map[string]string{"helm.sh/resource-policy": "keep"}
	statetest.Put(t, s, claim)
	if hold := holdFor(t, s, tree{otherFile}); hold == nil || !strings.Contains(hold.Reason(), "shop/data-db-0") {
		t.Errorf("hold: %+v", hold)
	}
}

// protectedWidget returns a definition, and a protected object of its kind.
func protectedWidget(t *testing.T) []plan.Desired {
	const definition = "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, " +
		"metadata: {name: widgets.example.com}, spec: {group: example.com, names: {kind: Widget, plural: widgets}}}"
	widget := &object.Custom{Resource: "widgets"}
	widget.APIVersion, widget.Kind = "example.com/v1", "Widget"
	widget.Name, widget.Annotations = "w", map[string]string{"helm.sh/resource-policy": "keep"}
	widget.Namespace = "shop"
	stored := widget.Wrap()
	declared, err := json.Marshal(stored)
	if err != nil {
		t.Fatal(err)
	}
	desired := tree{{"crd.yaml", definition}}.desired(t)
	return append(desired, plan.Desired{Object: stored, Kind: object.KindOf(stored), Declared: declared})
}

func TestRollbackKeepsProtectedObjects(t *testing.T) {
	s := storeWithoutHolds(t)
	activate(t, s, tree{otherFile}, commitA)
	failing := tree{otherFile, shopFile, markedFile(keepPolicy), {"web.yaml", webShop}}
	statetest.Update(t, s, func(tx *state.Txn) {
		p, problems := plan.Compute(append(failing.desired(t), protectedWidget(t)...), rules, tx)
		if len(problems) > 0 {
			t.Fatalf("problems: %v", problems)
		}
		plan.Apply(tx, p, commitB, time.Unix(1000, 0))
		p.SaveLastGood(tx, object.Scope{})
	})
	got, _ := plan.PreservedOnRollback(s.View(), object.Scope{})
	want := []string{"ConfigMap shop/c", "Widget shop/w"}
	if !slices.Equal(got, want) {
		t.Errorf("spared: %q, want %q", got, want)
	}
	statetest.Update(t, s, func(tx *state.Txn) {
		if p, problems := plan.RollBack(tx, object.Scope{}, rules, time.Unix(2000, 0)); p.Counts.Deleted != 1 {
			t.Errorf("p.Counts %+v, problems %v; want only the Deployment deleted", p.Counts, problems)
		}
	})
	hold := holdFor(t, s, tree{otherFile})
	if hold == nil || hold.Deleted != 4 || len(hold.Protected) != 2 {
		t.Errorf("a revert has the hold %+v, want one for both objects, their Namespace and the definition", hold)
	}
}
