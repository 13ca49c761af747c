package router

import (
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// composeService returns an entry of services with Traefik's labels. In them, ' stands for a backtick.
func composeService(name string, labels ...string) string {
	text := "  " + name + ":\n    image: app\n    expose: [80]\n    labels:\n    - traefik.enable=true\n"
	for _, label := range labels {
		text += "    - traefik.http." + strings.ReplaceAll(label, "'", "`") + "\n"
	}
	return text
}

// newComposeRouter returns a router for a repository. The service auth allows requests with the cookie ok.
func newComposeRouter(t *testing.T, files map[string]string) *manifestRouter {
	t.Helper()
	set, problems := loadtest.Load(t, files)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	var objects []object.Object
	var secrets []Secret
	var services []Service
	for _, o := range set.Objects {
		objects = append(objects, o.Object)
		namespace, name := o.Object.GetNamespace(), o.Object.GetName()
		switch o := o.Object.(type) {
		case *corev1.Secret:
			secrets = append(secrets, Secret{Secret: ingress.Secret{Namespace: namespace, Name: name}, Data: o.Data})
		case *corev1.Service:
			service := serviceAt(name, startBackend(t, func(w http.ResponseWriter, r *http.Request) {
				if name == "route-auth" && r.Header.Get("Cookie") != "ok" {
					w.WriteHeader(http.StatusUnauthorized)
				}
				_, _ = w.Write([]byte(strings.TrimPrefix(name, "route-") + " " + r.RequestURI))
			}))
			service.Namespace = namespace
			services = append(services, service)
		}
	}
	r := newManifestRouterWith(t, objects)
	r.update.Secrets, r.update.Services = secrets, services
	r.load()
	return r
}

func TestComposeLabelsGuardSites(t *testing.T) {
	r := newComposeRouter(t, map[string]string{
		"lan.yaml": traefikObject("Middleware", "lan", "{ipAllowList: {sourceRange: [10.0.0.0/8]}}"),
		"login/compose.yaml": "services:\n" + composeService("auth",
			"middlewares.sso.forwardAuth.address=http://auth/verify",
			"middlewares.lan.compress=true"), // it must not stand in for lan@file
		"shop/compose.yaml": "services:\n" +
			composeService("admin",
				"routers.admin.rule=Host('admin.test')",
				"routers.admin.entryPoints=web-secure",
				"routers.admin.middlewares=Both",
				"middlewares.both.chain.middlewares=staff,strip@docker",
				"middlewares.strip.stripprefix.prefixes=/a, /b",
				"middlewares.staff.BasicAuth.Users=bo:{SHA}x,ali:{SHA}"+shaOfSesame,
				// This one has the higher priority, and would lead past the password on port 443.
				"routers.plain.rule=Host('admin.test') && PathPrefix('/')",
				"routers.plain.middlewares=up",
				"middlewares.up.redirectscheme.scheme=https") +
			composeService("wiki", "routers.wiki.rule=Host('wiki.test')", "routers.wiki.middlewares=sso@docker") +
			composeService("nas", "routers.nas.rule=Host('nas.test')", "routers.nas.middlewares=lan@file") +
			"  web: {image: app, expose: [80], x-mainstay: {host: [a.test, B.test]}}\n",
	})
	r.want(t, fromOutside, map[string]string{
		"443 admin.test /a/x": "401",
		"80 admin.test /a/x":  "https://admin.test/a/x",
		"80 wiki.test /":      "401",
		"443 wiki.test /":     "401",
		"80 nas.test /":       "403",
		"443 nas.test /":      "403",
		"80 b.test /":         "web /",
	})
	r.want(t, "10.0.0.1:1", map[string]string{
		"443 admin.test /b/x": "admin /x",
		"443 wiki.test /":     "wiki /",
		"80 nas.test /":       "nas /",
	}, withPassword, "Cookie: ok")
}

func TestUsersOfTraefikMayBeSeparatedByCommas(t *testing.T) {
	got := htpasswdOfTraefik(map[string][]byte{"users": []byte("a,b:1, c:2,d:3\ne:4")})
	if want := "a,b:1\nc:2\nd:3\ne:4"; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
