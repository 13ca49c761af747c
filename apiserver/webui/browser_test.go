//go:build browser

package webui_test

import (
	"crypto/tls"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// startClusterAndBrowser starts a cluster and a browser. It returns the address of the server, too.
func startClusterAndBrowser(t *testing.T, objects ...object.Object) (*cluster, *browser, string) {
	c := start(t, objects...)
	server := httptest.NewUnstartedServer(c.api)
	server.EnableHTTP2 = true
	server.TLS = &tls.Config{ClientAuth: tls.VerifyClientCertIfGiven} // as a real server does
	server.StartTLS()
	t.Cleanup(server.Close)
	return c, startBrowser(t, server), server.URL
}

func TestBrowser(t *testing.T) {
	bob := grant("bob", "data", "deployments", "replicasets", "pods", "sources")
	objects := append(slices.Concat(shop(), bob), release(t, "data/suggest"))
	c, b, origin := startClusterAndBrowser(t, objects...)
	link := origin + c.link("ada")
	b.open(link)
	b.waitForText("Release checkout 2.4")
	b.want(`location.hash + document.cookie`, "")

	checkKeyboardNavigation(b)
	b.screen(375, 680, "dark")
	checkCommitViews(b)
	checkLiveUpdates(c, b)
	checkHeldCommit(c, b)

	c.revoked.Store(true)
	statetest.Put(t, c.store, node("node-4"))
	b.waitForText("have been revoked")
	b.want(`document.body.textContent.includes('checkout')`, false)
	b.inspect("phone-signed-out")
	c.revoked.Store(false)

	b.open(link)
	b.waitForText("This link has already been used, or has expired")
	b.open(origin + c.link("bob"))
	b.waitForText("This covers only what you may list in data")
	b.show("workloads", "search")
	b.eval(`document.querySelector('.hash').click()`)
	b.waitForText("example.com/search:7.1")
	b.inspect("phone-part-of-a-commit")
	b.want(`document.body.textContent.includes('checkout')`, false)
	checkCommitsWithoutPermission(c, b)
	b.eval(`document.querySelector('[data-action=signOut]').click()`)
	b.waitForText("You have signed out")

	local := httptest.NewServer(c.api) // plain HTTP on the loopback interface, as with `mainstay open --local`
	t.Cleanup(local.Close)
	b.open(local.URL + c.link("ada"))
	b.waitForText("Needs attention")
	b.eval(`document.querySelector('[data-action=signOut]').click()`) // ends the waiting request
	b.waitForText("You have signed out")
}

// checkCommitsWithoutPermission checks what Bob sees about commits, and about their problems once he may list them.
func checkCommitsWithoutPermission(c *cluster, b *browser) {
	b.eval(`location.hash = '#/commits'`)
	b.waitForText("You do not have permission to view commits")
	named := metav1.ObjectMeta{Name: "follow-commits"}
	rule := rbacv1.PolicyRule{Verbs: []string{"list"}, APIGroups: []string{"*"}, Resources: []string{"revisions"}}
	rejected := revision(7, "Make a typo", object.RevisionRejected, "")
	rejected.Status.Problems, rejected.Status.ProblemsTotal = []object.Problem{{Message: "unknown field"}}, 1
	statetest.Put(c.t, c.store, rejected, &rbacv1.ClusterRole{ObjectMeta: named, Rules: []rbacv1.PolicyRule{rule}},
		&rbacv1.ClusterRoleBinding{
			ObjectMeta: named,
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: named.Name},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: "bob"}},
		})
	b.waitForText("Make a typo")
	b.eval(`location.hash = '#/commits/` + commitHash(7) + `'`)
	b.waitForText("1 problem that you do not have permission to view")
}

// show goes to a view, and waits until it has a text.
func (b *browser) show(path, text string) {
	b.t.Helper()
	b.eval(`new Promise(changed => {
		if (location.hash === '#/` + path + `') changed();
		addEventListener('hashchange', () => changed(), {once: true});
		location.hash = '#/` + path + `';
	})`)
	b.waitForText(text)
}

// checkKeyboardNavigation filters the workloads, and goes to the Pods of one.
func checkKeyboardNavigation(b *browser) {
	b.show("workloads", "storefront")
	b.want(`document.activeElement.textContent`, "Workloads")
	b.press("/", 191, "/")
	b.call("Input.insertText", params{"text": "degraded node-2"}, nil)
	b.want(`document.querySelectorAll('tbody tr').length`, 1.0)
	b.press("Tab", 9, "")
	b.press("Enter", 13, "\r")
	b.waitForText("4 restarts")
	b.want(`document.activeElement.textContent`, "checkout")
}

func checkCommitViews(b *browser) {
	b.show("commits/abc", "Cannot show this page")
	b.want(`document.querySelector('#cluster').textContent`, "Unknown")
	for _, view := range []struct{ name, path, text string }{
		{"commits", "commits", "2 of 3 workloads ready"},
		{"commit", "commits/" + commitHash(5), "example.com/checkout:2.3"},
		{"unrecorded", "commits/" + commitHash(3), "No plan is recorded"},
		{"rejected", "commits/" + commitHash(4), "data/search.yaml:9"},
	} {
		b.show(view.path, view.text)
		b.inspect("phone-" + view.name)
	}
}

// checkLiveUpdates checks that changes appear as text, and that they do not take the focus away.
func checkLiveUpdates(c *cluster, b *browser) {
	b.show("events", "No Events to show")
	statetest.Put(c.t, c.store, event(deployment("shop", markup, ""), "Warning", markup, markup))
	b.waitForText(markup)
	b.inspect("phone-markup")
	b.show("workloads", "storefront")
	b.eval(`document.querySelector('[data-key="Deployment/shop/storefront"] a').focus()`)
	statetest.Put(c.t, c.store, app("shop", "cart", 5, markup)...)
	b.waitForText("2 Degraded")
	b.want(`document.activeElement.textContent`, "storefront")
	b.show("workload/Deployment/shop/cart", markup)
	b.inspect("phone-output")
}

// checkHeldCommit checks that hostile text in a plan stays text, and that the effect appears when it is recorded.
func checkHeldCommit(c *cluster, b *browser) {
	held := revision(6, "Remove the "+markup, object.RevisionHeld, "it would delete a Namespace")
	held.Status.Confirm, held.Status.ActivatedAt = "May-Delete: 1", nil
	held.Spec.Signer = &object.Signer{Name: markup, Key: "SHA256:" + strings.Repeat("w", 43)}
	long := strings.Repeat("w", 500)
	statetest.Put(c.t, c.store, held, recordedPlan(c.t, 6, nil,
		change(configMap("shop", markup, map[string]string{markup: long}), configMap("shop", markup, nil)),
		change(configMap("shop", "page", nil), configMap("shop", "page", map[string]string{"html": "</dd><hr>"})),
		change(deployment("data", "search", "7.1"), nil)))
	b.eval(`location.hash = '#/commits/` + commitHash(6) + `'`)
	b.waitForText("The effect is not recorded")
	b.waitForText("To delete")
	b.waitForText("Signed by " + markup)
	b.waitForText(`"</dd><hr>"`)
	b.want(`document.querySelector('#plan dt').textContent`, "data["+markup+"]")
	stopped := effect.Workload{Kind: "Deployment", Namespace: "data", Name: "search", Deleted: 3}
	stuck := rollingUpdate("shop", markup)
	stuck.Unschedulable = []effect.Unschedulable{{Reason: markup, Pods: 1}}
	report := effectOf(stopped, stuck)
	report.Pods.Unfinished = markup
	c.recordEffect(6, report)
	b.waitForText("3 Pods stopped")
	b.inspect("phone-held")
}
