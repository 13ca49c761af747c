//go:build browser

package webui_test

import "testing"

func TestBrowserLeadsFromSearchToAnyObject(t *testing.T) {
	s := startDemo(t, "broken", customService()...)
	s.press("/", 191, "/")
	s.call("Input.insertText", params{"text": "check"}, nil)
	s.waitForText("Search for “check”")
	s.call("Input.insertText", params{"text": "out"}, nil) // the results have not taken the focus
	s.waitForText("Search for “checkout”")
	s.inspectEverywhere("search")

	s.eval(`document.querySelector('a[href*="Service.example.com"]').click()`)
	s.waitForText("The service is in sync")
	s.waitForText(markup)
	s.want(`document.querySelector('#search').value`, "")
	s.want(`document.querySelector('td .quiet').href === location.href`, true) // the Event's object
	s.wantLinks(".buttons a", demoRepository+"/edit/main/shop/custom.yaml#L1")
	s.inspectEverywhere("object-custom")
	s.eval(`history.back()`)
	s.waitForText("Search for “checkout”")
	s.want(`document.querySelector('#search').value`, "checkout")

	s.show("apps/shop", "data-db-0")
	s.eval(`document.querySelector('[data-box="Service/shop/checkout"]').click()`)
	s.waitForText("kind: Service")
	s.inspectEverywhere("object-service")
	s.show("object/ConfigMap/gone/shop", "This ConfigMap does not exist")
	s.eval(`document.querySelector('#search').focus()`)
	s.call("Input.insertText", params{"text": markup}, nil)
	s.waitForText("Nothing that you may list")
	s.inspect("search-markup")
}
