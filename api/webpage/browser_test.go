//go:build browser

package webpage_test

import (
	"crypto/tls"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/object"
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
	c, b, origin := visit(t, append(shop(), grant("bob", "data", "deployments", "replicasets", "pods")...)...)
	link := origin + c.link("ada")
	b.open(link)
	b.see("Release checkout 2.4")
	b.want(`location.hash + document.cookie`, "")

	useTheKeyboard(b)
	b.screen(1000, 680, "light")
	b.want(`getComputedStyle(document.body).backgroundColor`, "rgb(245, 246, 248)")
	lookAtEveryView(b, "desktop")
	b.screen(375, 680, "dark")
	b.want(`getComputedStyle(document.body).backgroundColor`, "rgb(14, 18, 24)")
	lookAtEveryView(b, "phone")
	followChanges(c, b)

	c.revoked.Store(true)
	statetest.Put(t, c.store, node("node-4"))
	b.see("have been revoked")
	b.want(`document.body.textContent.includes('checkout')`, false)
	b.inspect("phone-signed-out")
	c.revoked.Store(false)

	b.open(link)
	b.see("This link has been used")
	b.open(origin + c.link("bob"))
	b.see("search")
	b.want(`document.body.textContent.includes('checkout')`, false)
	b.eval(`document.querySelector('[data-action=signOut]').click()`)
	b.see("You have signed out")

	local := httptest.NewServer(c.api) // plain HTTP on the loopback interface, as with `mainstay open --local`
	t.Cleanup(local.Close)
	b.open(local.URL + c.link("ada"))
	b.see("Release checkout 2.4")
	b.eval(`document.querySelector('[data-action=signOut]').click()`) // ends the waiting request
	b.see("You have signed out")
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
		{"commit", "commits/" + commitHash(5), "shop/payment-key.yaml:1"},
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

// TestBrowserShowsAThousandWorkloads logs how long the first view takes. It does not fail on a slow machine.
func TestBrowserShowsAThousandWorkloads(t *testing.T) {
	c, b, origin := visit(t, large()...)
	b.call("Network.enable", nil, nil)
	b.call("Network.setCacheDisabled", params{"cacheDisabled": true}, nil)
	var times []float64
	for range 7 {
		b.open(origin + c.link("ada"))
		b.see("Release checkout 2.4")
		times = append(times, b.eval(`performance.getEntriesByName('shown')[0].startTime`).(float64))
	}
	size := b.eval(`performance.getEntries().reduce((sum, entry) => sum + (entry.transferSize ?? 0), 0)`).(float64)
	t.Log("milliseconds of the last load:", b.eval(`performance.getEntries().filter(entry => entry.responseEnd)
		.map(e => new URL(e.name).pathname + ' ' + Math.round(e.startTime) + '-' + Math.round(e.responseEnd))`))
	slices.Sort(times)
	t.Logf("first view: %.0f kB, median %.0f ms of %.0f", size/1000, times[len(times)/2], times)
	if size == 0 || size > 300_000 {
		t.Errorf("the first view takes %.0f bytes, want at most 300 kB", size)
	}
	b.eval(`location.hash = '#/workloads'`)
	b.see("950 left")
	b.eval(`document.querySelector('[data-action=more]').click()`)
	b.see("900 left")
}
