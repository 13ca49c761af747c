package webui_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func commitPath(sequence int) string { return "/ui/data/commit?hash=" + commitHash(sequence) }

// change returns the step of a plan between two states of an object. One of them may be nil.
func change(before, after object.Object) plan.Change {
	c, obj := plan.Change{Action: plan.Update, Before: before, After: after}, after
	switch {
	case before == nil:
		c.Action = plan.Create
	case after == nil:
		c.Action, obj = plan.Delete, before
	}
	c.Kind, c.Key = object.KindOf(obj), state.KeyOf(obj)
	c.Source = source(c.Kind.Kind, c.Key.Namespace, c.Key.Name, 5)
	return c
}

func deployment(namespace, name, version string, env ...corev1.EnvVar) *appsv1.Deployment {
	d := &appsv1.Deployment{ObjectMeta: meta(namespace, name, nil)}
	image := "example.com/" + name + ":" + version
	d.Spec.Template.Spec.Containers = []corev1.Container{{Name: "main", Image: image, Env: env}}
	return d
}

func configMap(namespace, name string, data map[string]string) *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: meta(namespace, name, nil), Data: data}
}

func paymentKey(value string) *corev1.Secret {
	return &corev1.Secret{ObjectMeta: meta("shop", "payment-key", nil), Data: map[string][]byte{"key": []byte(value)}}
}

// recordedPlan returns the plan of a commit as the leader records it. report may be nil.
func recordedPlan(t testing.TB, sequence int, report *effect.Report, changes ...plan.Change) *object.RevisionPlan {
	r := &object.RevisionPlan{ObjectMeta: meta("", commitHash(sequence)[:12], nil)}
	r.Spec.Sequence = int64(sequence)
	r.Spec.Objects = effect.RecordObjects(&plan.Plan{Changes: changes}, statetest.New(t).View())
	if report != nil {
		r.Status.Effect = effect.Record(report)
	}
	return r
}

func rollingUpdate(namespace, name string) effect.Workload {
	return effect.Workload{
		Kind:      "Deployment",
		Namespace: namespace,
		Name:      name,
		Replaced:  3,
		Nodes:     []effect.NodePodCount{{Node: "node-1", Pods: 2}, {Node: "node-2", Pods: 1}},
	}
}

func effectOf(workloads ...effect.Workload) *effect.Report {
	return &effect.Report{Pods: effect.PodReport{Workloads: workloads}}
}

// release returns the plan of the newest commit of shop, in which some Services lose their last Pod.
func release(t testing.TB, servicesWithoutPods ...string) *object.RevisionPlan {
	password := corev1.EnvVar{Name: "DB_PASSWORD", Value: "hunter2"}
	report := effectOf(rollingUpdate("shop", "checkout"), rollingUpdate("data", "search"))
	report.Pods.ServicesWithoutPods = servicesWithoutPods
	return recordedPlan(t, 5, report,
		change(deployment("shop", "checkout", "2.3"), deployment("shop", "checkout", "2.4", password)),
		change(deployment("data", "search", "7.0"), deployment("data", "search", "7.1")),
		change(paymentKey("hunter3"), paymentKey("hunter4")),
		change(nil, configMap("shop", "coupons", nil)),
		change(configMap("data", "synonyms", nil), nil))
}

func TestPlanIsFilteredByPermissions(t *testing.T) {
	c := start(t, slices.Concat(shop(), []object.Object{release(t, "data/suggest")},
		grant("bob", "shop", "deployments", "pods", "sources"),
		grant("eve", "shop", "deployments", "sources"),
		grant("joe", "shop", "deployments", "secrets"))...)
	forEve := []string{"checkout:2.3", "checkout:2.4", "shop/checkout.yaml", "DB_PASSWORD"}
	forBob := append([]string{`"replaced":3`}, forEve...)
	forAda := append([]string{"search", "payment-key", "coupons", "synonyms", "suggest"}, forBob...)
	for user, want := range map[string][]string{"ada": forAda, "bob": forBob, "eve": forEve, "joe": nil} {
		seen := c.get(commitPath(5), c.signIn(user)).Body.String()
		for _, text := range append([]string{"hunter", "aHVudGVy"}, forAda...) {
			if got := strings.Contains(seen, text); got != slices.Contains(want, text) {
				t.Errorf("%s sees %s: %v\n%s", user, text, got, seen)
			}
		}
	}
	session := c.signIn("joe")
	got, none := c.get(commitPath(5), session).Body.String(), c.get(commitPath(9), session).Body.String()
	if got != none {
		t.Errorf("a commit of others gives %s, and an unknown one %s", got, none)
	}
}

// P14: nothing in the response depends on the objects of others, however many they are.
func TestPlanRevealsNothingAboutHiddenObjects(t *testing.T) {
	own := change(deployment("shop", "checkout", "2.3"), deployment("shop", "checkout", "2.4"))
	var others []plan.Change
	data := map[string]string{}
	for i := range 40 {
		data[fmt.Sprint(i)] = strings.Repeat("x", 200)
	}
	for i := range 250 {
		namespace, name := fmt.Sprint("team-", i%6), fmt.Sprint("c", i)
		others = append(others, change(configMap(namespace, name, nil), configMap(namespace, name, data)))
	}
	response := func(user string, r *object.RevisionPlan) (body string) {
		synctest.Test(t, func(t *testing.T) { // the responses say since when a workload has been failing
			c := start(t, slices.Concat(shop(), []object.Object{r}, grant("bob", "shop", "*"))...)
			body = c.get(commitPath(5), c.signIn(user)).Body.String()
		})
		return body
	}
	tooLarge := &effect.Report{Pods: effect.PodReport{Unfinished: "not simulated"}}
	huge := recordedPlan(t, 5, tooLarge, append(others, own)...)
	want := response("bob", recordedPlan(t, 5, effectOf(), own))
	if got := response("bob", huge); got != want || !strings.Contains(got, "checkout:2.4") {
		t.Errorf("beside a huge change: %s\nalone: %s", got, want)
	}
	if got := response("ada", huge); !strings.Contains(got, `"leftOut"`) || !strings.Contains(got, "not simulated") {
		t.Errorf("a user with full access is not told what was omitted: …%s", got[len(got)-200:])
	}
}

func TestPlanShowsHeldWithoutRevisionAccess(t *testing.T) {
	held := recordedPlan(t, 6, nil, change(deployment("shop", "cart", "1"), nil))
	c := start(t, slices.Concat(shop(), grant("bob", "shop", "*"), grant("eve", "data", "*"),
		[]object.Object{revision(6, "Remove the cart", object.RevisionHeld, ""), held})...)
	for user, want := range map[string]bool{"bob": true, "eve": false} {
		if got := c.get(commitPath(6), c.signIn(user)).Body.String(); strings.Contains(got, `"held":true`) != want {
			t.Errorf("%s gets %s", user, got)
		}
	}
}

func TestPlanSecretsAreAudited(t *testing.T) {
	c := start(t, append(shop(), release(t, "data/suggest"))...)
	c.get(commitPath(5), c.signIn("ada"))
	log, err := os.ReadFile(filepath.Join(c.auditDir, "secrets.jsonl"))
	if err != nil || !strings.Contains(string(log), `"secrets":["shop/payment-key"]`) {
		t.Errorf("the audit log: %s, %v", log, err)
	}
}

func TestPlansAreNotServedByKubernetesAPI(t *testing.T) {
	c := start(t, append(shop(), release(t, "data/suggest"))...)
	ada := headers{"Authorization", "Bearer ada"}
	const group = "/apis/mainstay.dev/v1alpha1"
	for _, path := range []string{"", "?watch=true", "/" + commitHash(5)[:12]} {
		wantCode(t, path, c.get(group+"/revisionplans"+path, ada), http.StatusNotFound)
	}
	for _, path := range []string{group, group + "/revisions"} {
		w := c.get(path, ada)
		wantCode(t, path, w, http.StatusOK)
		if got := w.Body.String(); strings.Contains(got, "revisionplans") || strings.Contains(got, "checkout:2.3") {
			t.Errorf("%s: %s", path, got)
		}
	}
}

func TestCommitViewWaitsForEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stored := recordedPlan(t, 5, nil, change(nil, deployment("shop", "cart", "1")))
		c := start(t, append(shop(), stored)...)
		session := c.signIn("ada")
		waiting := append(session, "If-None-Match", c.get(commitPath(5), session).Header().Get("ETag"))
		responses := make(chan *httptest.ResponseRecorder)
		go func() { responses <- c.get(commitPath(5), waiting) }()
		synctest.Wait()
		c.recordEffect(5, effectOf(rollingUpdate("shop", "cart")))
		if w := <-responses; !strings.Contains(w.Body.String(), `"replaced":3`) {
			t.Errorf("got %d %s", w.Code, w.Body)
		}
	})
}

// recordEffect adds the effect to a recorded plan.
func (c *cluster) recordEffect(sequence int, report *effect.Report) {
	statetest.Update(c.t, c.store, func(tx *state.Txn) {
		stored, _ := state.Get[*object.RevisionPlan](tx, state.Key{Name: commitHash(sequence)[:12]})
		changed := stored.DeepCopy()
		changed.Status.Effect = effect.Record(report)
		tx.SetStatus(changed)
	})
}
