//go:build browser

package webpage_test

import (
	"crypto/tls"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// visit starts a cluster and a browser. It returns the address of the server, too.
func visit(t *testing.T, objects ...object.Object) (*cluster, *browser, string) {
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
	c, b, origin := visit(t, slices.Concat(shop(), bob, []object.Object{release(t)})...)
	link := origin + c.link("ada")
	b.open(link)
	b.see("Release checkout 2.4")
	b.want(`location.hash + document.cookie`, "")

	useTheKeyboard(b)
	for _, scheme := range [][2]string{{"light", "rgb(245, 246, 248)"}, {"dark", "rgb(14, 18, 24)"}} {
		b.screen(1000, 680, scheme[0])
		b.want(`getComputedStyle(document.body).backgroundColor`, scheme[1])
		lookAtEveryView(b, "desktop-"+scheme[0])
		b.screen(375, 680, scheme[0])
		lookAtEveryView(b, "phone-"+scheme[0])
	}
	followChanges(c, b)
	followAHeldCommit(c, b)

	c.revoked.Store(true)
	statetest.Put(t, c.store, node("node-4"))
	b.see("have been revoked")
	b.want(`document.body.textContent.includes('checkout')`, false)
	b.inspect("phone-signed-out")
	c.revoked.Store(false)

	b.open(link)
	b.see("This link has been used or has expired, or was made by another server")
	b.open(origin + c.link("bob"))
	b.see("search")
	b.eval(`document.querySelector('.hash').click()`)
	b.see("example.com/search:7.1")
	b.inspect("phone-part-of-a-commit")
	b.want(`document.body.textContent.includes('checkout')`, false)
	seeCommitsWithoutRights(c, b)
	b.eval(`document.querySelector('[data-action=signOut]').click()`)
	b.see("You have signed out")

	local := httptest.NewServer(c.api) // plain HTTP on the loopback interface, as with `mainstay open --local`
	t.Cleanup(local.Close)
	b.open(local.URL + c.link("ada"))
	b.see("Release checkout 2.4")
	b.eval(`document.querySelector('[data-action=signOut]').click()`) // ends the waiting request
	b.see("You have signed out")
}

// seeCommitsWithoutRights checks what Bob is told about commits, and about their problems once he may list them.
func seeCommitsWithoutRights(c *cluster, b *browser) {
	b.eval(`location.hash = '#/commits'`)
	b.see("Your roles do not let you see commits")
	named := metav1.ObjectMeta{Name: "follow-commits"}
	rule := rbacv1.PolicyRule{Verbs: []string{"list"}, APIGroups: []string{"*"}, Resources: []string{"revisions"}}
	rejected := revision(7, "Make a typo", object.RevisionRejected, "")
	rejected.Status.Problems, rejected.Status.ProblemsAll = []object.Problem{{Message: "unknown field"}}, 1
	statetest.Put(c.t, c.store, rejected, &rbacv1.ClusterRole{ObjectMeta: named, Rules: []rbacv1.PolicyRule{rule}},
		&rbacv1.ClusterRoleBinding{
			ObjectMeta: named,
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: named.Name},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: "bob"}},
		})
	b.see("Make a typo")
	b.eval(`location.hash = '#/commits/` + commitHash(7) + `'`)
	b.see("1 problem that your roles do not let you see")
}

// useTheKeyboard filters the workloads, and opens a Deployment down to its Pods.
func useTheKeyboard(b *browser) {
	b.eval(`location.hash = '#/workloads'`)
	b.see("storefront")
	b.want(`document.activeElement.textContent`, "Workloads")
	b.press("/", 191, "/")
	b.call("Input.insertText", params{"text": "failing"}, nil)
	b.want(`document.querySelectorAll('.rows > li').length`, 1.0)
	for range "failing" {
		b.press("Backspace", 8, "")
	}
	b.press("Tab", 9, "")
	b.press("Enter", 13, "\r")
	b.want(`document.activeElement.textContent + ' ' + document.activeElement.ariaExpanded`, "checkout true")
	b.press("Tab", 9, "") // the commit
	b.press("Tab", 9, "")
	b.press("Enter", 13, "\r")
	b.see("4 restarts")
	b.eval(`document.activeElement.blur()`)
}

func lookAtEveryView(b *browser, device string) {
	crashing := app("shop", "checkout", 5, "")[2].GetName()
	for _, view := range []struct{ name, path, text string }{
		{"commits", "commits", "2 of 3 workloads ready"},
		{"commit", "commits/" + commitHash(5), "example.com/checkout:2.3"},
		{"unrecorded", "commits/" + commitHash(3), "No plan is recorded"},
		{"rejected", "commits/" + commitHash(4), "data/search.yaml:9"},
		{"nodes", "nodes", "192.0.2.3"},
		{"logs", "logs/shop/" + crashing, "panic: " + markup},
		{"workloads", "workloads", "4 restarts"},
	} {
		b.eval(`location.hash = '#/` + view.path + `'`)
		b.see(view.text)
		b.inspect(device + "-" + view.name)
	}
}

// followChanges checks that changes appear as text, and that they do not take the focus away.
func followChanges(c *cluster, b *browser) {
	b.eval(`document.querySelector('[data-target="Deployment/shop/storefront"]').focus()`)
	statetest.Put(c.t, c.store, app("shop", "cart", 5, markup)...)
	b.see(markup)
	b.want(`document.activeElement.textContent`, "storefront")
	b.want(`document.getElementById('news').textContent.endsWith('2 workloads failing.')`, true)
	b.inspect("phone-markup")
}

// followAHeldCommit checks that hostile text in a plan stays text, and that the effect appears when it is recorded.
func followAHeldCommit(c *cluster, b *browser) {
	held := revision(6, "Remove the "+markup, object.RevisionHeld, "it would delete a Namespace")
	held.Status.Confirm, held.Status.ActivatedAt = "May-Delete: 1", nil
	long := strings.Repeat("w", 500)
	statetest.Put(c.t, c.store, held, recorded(c.t, 6, nil,
		change(configMap("shop", markup, map[string]string{markup: long}), configMap("shop", markup, nil)),
		change(configMap("shop", "page", nil), configMap("shop", "page", map[string]string{"html": "</dd><hr>"})),
		change(deployment("data", "search", "7.1"), nil)))
	b.eval(`location.hash = '#/commits/` + commitHash(6) + `'`)
	b.see("The effect is not recorded")
	b.see("To delete")
	b.see(`"</dd><hr>"`)
	b.want(`document.querySelector('#plan dt').textContent`, "data["+markup+"]")
	stopped := plan.Workload{Kind: "Deployment", Namespace: "data", Name: "search", Deleted: 3}
	stuck := rolls("shop", markup)
	stuck.Unschedulable = []plan.Unschedulable{{Reason: markup, Pods: 1}}
	report := effectOf(stopped, stuck)
	report.Pods.Unfinished = markup
	c.simulated(6, report)
	b.see("3 Pods stopped")
	b.inspect("phone-held")
}
