package convert_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

const (
	hostRule      = "http.routers.r.rule=Host(`a.example.com`)"
	routesCluster = "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: c}, spec: {%s}}"
	routesCA      = "certificates: {authority: 'https://ca.example.com/', contact: a@example.com, acceptTerms: true}"
)

// labeledService returns an entry of services with Traefik's labels. more holds further keys, each with a comma.
func labeledService(name, more string, labels ...string) string {
	quoted := []string{"traefik.enable=true"}
	for _, label := range labels {
		quoted = append(quoted, fmt.Sprintf("%q", "traefik."+label))
	}
	return fmt.Sprintf("  %s: {image: app, %s labels: [%s]}\n", name, more, strings.Join(quoted, ", "))
}

// routedWeb returns the service web with the router r and further labels.
func routedWeb(labels ...string) string {
	return labeledService("web", "expose: [80],", append(labels, hostRule)...)
}

func hostedWeb(host string) string {
	return "  web: {image: app, x-mainstay: {host: '" + host + "', port: 9}}\n"
}

func traefikService(more string, flags ...string) string {
	return fmt.Sprintf("  proxy: {image: 'traefik:v3', %s command: ['--providers.docker', '%s']}\n",
		more, strings.Join(flags, "', '"))
}

// loadRoutes loads the project shop, and further files as pairs of name and text.
func loadRoutes(t *testing.T, services string, more ...string) (load.Set, []string) {
	t.Helper()
	files := map[string]string{"shop/compose.yaml": "services:\n" + services}
	for pair := range slices.Chunk(more, 2) {
		files[pair[0]] = pair[1]
	}
	return loadtest.Load(t, files)
}

// routesText returns a line of JSON without quotes for each object, and then the notes.
func routesText(set load.Set) (text string) {
	for _, o := range set.Objects {
		line, _ := json.Marshal(o.Object)
		text += strings.ReplaceAll(string(line), `"`, "") + "\n"
	}
	return text + fmt.Sprint(set.Notes)
}

func TestLabelsBecomeRoutes(t *testing.T) {
	const service, middleware = "http.services.s.loadBalancer.", "http.middlewares.m."
	for name, tc := range map[string]struct{ services, cluster, want, not string }{
		"the only port": {services: labeledService("web", "ports: ['8080:81', '53:53/udp'],", hostRule),
			want: "entryPoints:[web,websecure] … services:[{name:route-web,port:81,scheme:http}]"},
		"the image's port": {services: labeledService("web", "", hostRule),
			want: "{name:route-web,port:lowest-exposed, … port:80,targetPort:lowest-exposed}"},
		"the image's port beside another": {
			services: labeledService("web", "expose: [80, 90],", hostRule,
				middleware+"forwardauth.address=http://web:80"),
			want: "port:81,targetPort:lowest-exposed} … port:80,targetPort:80}"},
		"a service's settings": {
			services: routedWeb(service+"server.port=90", service+"server.scheme=h2c", service+"passHostHeader=false",
				service+"sticky.cookie=true", "http.routers.R.priority=7"),
			want: "priority:7 … port:90,scheme:h2c,passHostHeader:false … the service has one replica"},
		"a server's URL": {services: routedWeb(service + "server.url=h2c://web:90/"),
			want: "services:[{name:route-web,port:90,scheme:h2c}]"},
		"the URL of another service": {
			services: routedWeb(service+"server.url=https://The_API") + "  api: {image: a, container_name: the_api}\n",
			want:     "services:[{name:route-api,port:443,scheme:https}]", not: "route-web"},
		"one service on two": {
			services: routedWeb(service+"server.port=90") + labeledService("b", "", service+"server.port=90"),
			want:     "{name:route-b,port:90,scheme:http},{name:route-web"},
		"Traefik's name for a service": {
			services: routedWeb("http.routers.r.service=b-shop@docker") + labeledService("b", "expose: [7],"),
			want:     "name:route-b,port:7", not: "gets no route"},
		"deploy.labels": {services: "  web: {image: app, expose: [80], deploy: {labels: [Traefik.Enable=true, " +
			"'traefik." + hostRule + "']}}\n", want: "match:Host(`a.example.com`)"},
		"disabled":  {services: strings.Replace(routedWeb("tcp.a=b"), "=true", "=false", 1), not: "IngressRoute"},
		"leftovers": {services: routedWeb("port=81"), want: "route-web,port:80 … has no effect"},
		"no router": {services: labeledService("web", ""), want: "gets no route"},
		"a resolver": {services: routedWeb("http.routers.r.tls.certresolver=le"), cluster: routesCA,
			want: "entryPoints:[websecure] … tls:{secretName:a-example-com.tls}"},
		"a resolver without a CA": {services: routedWeb("http.routers.r.tls.certresolver=le"),
			want: "tls:{} … add spec.certificates"},
		"a CA without tls labels": {services: routedWeb(), cluster: routesCA, want: "secretName:a-example-com.tls"},
		"only HTTP": {services: routedWeb("http.routers.r.entrypoints=HTTP"), cluster: routesCA,
			want: "entryPoints:[web]", not: "secretName"},
		"a host":           {services: hostedWeb("a.org"), want: "entryPoints:[web]"},
		"a host with a CA": {services: hostedWeb("a.org"), cluster: routesCA, want: "secretName:a-org.tls"},
		"a private host":   {services: hostedWeb("a.lan"), cluster: routesCA, want: "[web]", not: "secretName"},
		"headers": {services: routedWeb(middleware+"headers.customResponseHeaders.X-My-Id=1",
			middleware+"headers.STSSeconds=5"), want: "customResponseHeaders:{X-My-Id:1},stsSeconds:5"},
		"a rate": {services: routedWeb(middleware+"ratelimit.period=1m", middleware+"ratelimit.average=3"),
			want: "rateLimit:{average:3,period:1m}"},
		"an idle setting": {services: routedWeb(middleware + "buffering.memRequestBodyBytes=1"),
			want: "spec:{buffering:{}} … has no effect"},
		"authentication by container_name": {services: labeledService("web", "container_name: the_auth,",
			middleware+"forwardauth.address=http://the_auth:91/v?a=b"), want: "http://route-web:91/v?a=b"},
		"Traefik itself": {services: labeledService("web", "expose: [80], depends_on: [proxy],", hostRule,
			"http.routers.r.entrypoints=front") +
			traefikService("ports: ['443:8443'], labels: ['traefik.http.routers.api.rule=Host(`t`)', "+
				"traefik.http.routers.api.service=api@internal],", "--entryPoints.front.address=:8443"),
			want: "entryPoints:[websecure] … Traefik is skipped … leads to Traefik itself", not: "traefik:v3"},
		"Traefik's own router without a rule": {want: "leads to Traefik itself",
			services: traefikService("labels: [traefik.enable=true, traefik.http.routers.api.tls=true],")},
		"Traefik's redirect": {services: strings.Replace(labeledService("proxy", "", "http.routers.r.middlewares=m",
			"http.routers.r.rule=HostRegexp(`.+`)", middleware+"redirectscheme.scheme=https"), "app", "traefik", 1),
			want: "name:noop@internal"},
		"a closed entry point that redirects": {want: "Traefik is skipped",
			services: traefikService("", "--entrypoints.web.address=:80", "--entrypoints.web.http.redirections")},
		"Traefik anyway": {services: traefikService(""), cluster: "deployAnyway: [traefik]", want: "traefik:v3"},
		"Traefik without labels": {services: "  proxy: {image: 'traefik:v3', command: --providers.file.filename=/a}\n",
			want: "traefik:v3"},
	} {
		t.Run(name, func(t *testing.T) {
			set, problems := loadRoutes(t, tc.services, "mainstay.yaml", fmt.Sprintf(routesCluster, tc.cluster))
			got := routesText(set)
			for part := range strings.SplitSeq(tc.want, " … ") {
				if len(problems) > 0 || !strings.Contains(got, part) || tc.not != "" && strings.Contains(got, tc.not) {
					t.Fatalf("want %q and no %q, got %q and\n%s", part, tc.not, problems, got)
				}
			}
		})
	}
}

func TestP9GuardInLabelsIsNeverDropped(t *testing.T) {
	const router, m = "http.routers.r.", "http.middlewares.m."
	withLabel := func(label string) string { return strings.Replace(routedWeb(), "s: [", "s: ["+label+", ", 1) }
	for _, tc := range []struct{ services, want string }{
		{routedWeb(router + "middlewares=absent"), "no label in any Compose project defines the middleware absent@"},
		{routedWeb(router+"middlewares=m@file", m+"compress=true"), "Middleware m in the namespace default"},
		{routedWeb(router + "middlewares=m@consul"), "Traefik's own configuration"},
		{routedWeb(router + "middleware=m"), "correct or remove it"},
		{routedWeb(router + "tls.options=mtls@file"), "TLSOption default/mtls is not declared"},
		{routedWeb(router+"middlewares=m", m+"plugin.crowdsec.enabled=true"), "behind forwardauth"},
		{routedWeb(router+"middlewares=m", m+"digestauth.users=a:b:c"), "use basicauth"},
		{routedWeb(router+"middlewares=m", m+"basicauth.usersfile=/users"), "list the users"},
		{routedWeb(m + "basicauth.realm=a"), "middlewares.m.basicauth.users"},
		{routedWeb(m + "ipallowlist.sourcerange=lan"), "must be an IP address"},
		{routedWeb(router+"middlewares=m", m+"ipallowlist.sourceranges=10.0.0.1"), "correct or remove it"},
		{routedWeb(m+"ipallowlist.sourcerange=10.0.0.1", m+"compress=true"), "exactly one type"},
		{routedWeb(m + "forwardauth.address=http://authelia:9091"), "names no service of this project"},
		{routedWeb(m+"compress=true") + labeledService("b", "", m+"retry.attempts=1"), "uses this name too"},
		{routedWeb(router+"middlewares=", "http.Routers.r.middlewares=m"), "with another value"},
		{routedWeb("frontend.auth.basic=a:b"), "is not a label of Traefik 2 or 3"},
		{routedWeb(router+"middlewares=m", m+"ipallowlist.sourcerange=10.0.0.1", "http.routers.b.tls=true",
			"http.routers.b.rule=Host(`a.example.com`)"), "another router serves this host with TLS"},
		{withLabel("caddy.basicauth.ali=x"), "guards the service in another proxy"},
		{withLabel("'caddy_0.@out=not remote_ip 10.0.0.0/8'"), "guards the service in another proxy"},
		{strings.Replace(routedWeb(), "traefik.enable=true, ", "", 1), "add the label traefik.enable=true"},
		{"  web: {image: app, expose: [80], x-mainstay: {host: a.org}, labels: [traefik.enable=false, " +
			"traefik.http.routers.r.middlewares=m]}\n", "would bypass"},
		{traefikService("", "--entrypoints.websecure.http.middlewares=a@file"), "may guard all sites"},
		{traefikService("environment: [TRAEFIK_ENTRYPOINTS_WEB_HTTP_TLS_OPTIONS=a],"), "may guard all sites"},
		{traefikService("volumes: ['./conf:/etc/traefik'],"), "entrypoints.web.http.middlewares may guard"},
		{traefikService("volumes: ['./tls.toml:/tls.toml'],"), "tls.options.default.clientauth may guard"},
		{traefikService("", "--providers.docker.constraints=Label(`a`,`b`)"), "constraints"},
		{traefikService("ports: ['10.0.0.1:443:443'],"), "listens on one address"},

		{labeledService("web", "ports: [1, 2], scale: 2,", hostRule), "add the label traefik.http.services.r."},
		{labeledService("web", "", router+"tls=true"), "the router has no rule"},
		{labeledService("web", "expose: [1],", router+"rule=Host(a)"), "a value in backticks"},
		{routedWeb(router + "service=s@file"), "names no service"},
		{labeledService("web", "expose: [1], scale: 2,", hostRule, "http.services.s.loadbalancer.sticky=true"),
			"sticky sessions"},
		{"  web: {image: app, x-mainstay: {host: a.org}}\n", "add port to x-mainstay"},
		{labeledService("web", "network_mode: host,", hostRule), "loadbalancer.server.port"},
		{routedWeb("http.services.s.loadbalancer.server.url=http://192.0.2.1"), "must name a service"},
		{routedWeb("http.services.s.loadbalancer.server.url=http://web/a"), "must name a service"},
		{routedWeb("http.services.s.loadbalancer.server.url=http://web:0"), "from 1 to 65535"},
		{routedWeb("http.services.s.loadbalancer.server.url=http://web", "http.services.s.loadbalancer.server.port=1"),
			"excludes server.port"},
		{hostedWeb("a.org`) || Host(`b.org"), "must be a host name"},
	} {
		_, problems := loadRoutes(t, tc.services,
			"shop/tls.toml", "[tls.options.default.clientAuth]\n  caFiles = ['ca']\n",
			"shop/conf/traefik.toml", "entryPoints:\n a:\n  b: c\n web:\n  http:\n   middlewares:\n   - a\n")
		if len(problems) != 1 || !strings.Contains(problems[0], tc.want) {
			t.Errorf("got %q, want %q for\n%s", problems, tc.want, tc.services)
		}
	}
}

func TestSkippedTraefikKeepsItsFilesOutOfTheManifests(t *testing.T) {
	set, problems := loadRoutes(t, "  proxy: {image: traefik, ports: ['443:443'], volumes: ['./t.yml:/traefik.yml']}\n"+
		"  web: {image: app, expose: [80], labels: ['traefik."+hostRule+"', traefik.http.routers.r.entrypoints=in]}\n",
		"shop/t.yml", "entryPoints:\n  in:\n    address: ':443'\nproviders:\n  docker: {}\n")
	if got := routesText(set); len(problems) > 0 || !strings.Contains(got, "entryPoints:[websecure]") {
		t.Errorf("got %q and\n%s", problems, got)
	}
}

func TestHostOfTwoServicesIsRejected(t *testing.T) {
	other := func(hosts string) string {
		return "services:\n  app: {image: app, x-mainstay: {host: [" + hosts + "], port: 9}}\n"
	}
	const want = "x-mainstay.host: a.example.com is also the host of service"
	for hosts, count := range map[string]int{"A.example.com": 2, "b.test, a.example.com": 2, "b.test, b.test": 0} {
		_, problems := loadRoutes(t, hostedWeb("a.example.com"), "blog/compose.yaml", other(hosts))
		if len(problems) != count || strings.Count(fmt.Sprint(problems), want) != count {
			t.Errorf("%s: got the problems %q", hosts, problems)
		}
	}
}

func TestRuleOfTwoServicesGetsANote(t *testing.T) {
	const other = "services:\n  app:\n    image: app\n    expose: [9]\n" +
		"    labels: ['traefik.enable=true', 'traefik.http.routers.host.rule=Host(`a.example.com`)']"
	const want = "has the same rule as service app of project blog"
	set, problems := loadRoutes(t, hostedWeb("a.example.com"), "blog/compose.yaml", other)
	if len(problems) > 0 || strings.Count(fmt.Sprint(set.Notes), want) != 1 {
		t.Errorf("got the problems %q and the notes %v", problems, set.Notes)
	}
}

func TestMiddlewareOfSeveralProjectsMustBeTheSame(t *testing.T) {
	project := func(addresses string) string {
		return "services:\n" + labeledService("a", "", "http.middlewares.lan.ipallowlist.sourcerange="+addresses)
	}
	for addresses, want := range map[string]int{"10.0.0.0/8": 0, "0.0.0.0/0": 1} {
		_, problems := loadRoutes(t, routedWeb("http.routers.r.middlewares=lan"),
			"a/compose.yaml", project("10.0.0.0/8"), "b/compose.yaml", project(addresses))
		if len(problems) != want || want > 0 && !strings.Contains(problems[0], "may mean a/lan or b/lan") {
			t.Errorf("%s: got %q", addresses, problems)
		}
	}
}

func TestP11RoutesShowNoSecretValue(t *testing.T) {
	const m, value = "http.middlewares.m.", "ali:{SHA}sesame"
	key, plain := loadtest.NewKey(t), "DOMAIN=example.com\nVALUE="+value+"\n"
	encrypted := loadtest.Encrypt(t, key, ".env", "", plain)
	for _, tc := range []struct{ env, label, want string }{
		{plain, m + "basicauth.users=$VALUE", ""},
		{encrypted, m + "basicauth.users=$VALUE", ""},
		{plain, "http.routers.b.rule=Host(`$DOMAIN`) && Header(`Upgrade`, `websocket`)", ""},
		{plain, "http.routers.b.rule=Header(`Token`, `$VALUE`)", "has a value from .env"},
		{plain, m + "headers.customrequestheaders.Authorization=$VALUE", "has a value from .env"},
		{plain + "HOOK_TOKEN=sesame\nHOOK=/$HOOK_TOKEN", "http.routers.b.rule=Path(`$HOOK`)", "has a value from .env"},
		{encrypted, "http.routers.b.rule=Host(`$DOMAIN`)", "encrypted"},
	} {
		set, problems := loadRoutes(t, routedWeb(tc.label), "shop/.env", tc.env)
		got := strings.Join(problems, "\n")
		if len(problems) != min(1, len(tc.want)) || !strings.Contains(got, tc.want) {
			t.Errorf("%s: got %q, want %q", tc.label, got, tc.want)
		}
		set.Objects = slices.DeleteFunc(set.Objects, func(o load.Object) bool {
			return o.Object.GetName() == "m.users"
		})
		if text := routesText(set) + fmt.Sprint(problems); strings.Contains(text, "sesame") {
			t.Errorf("%s: the value is in\n%s", tc.label, text)
		}
	}
}

func TestP11RulesShowNoVariableOfAnIncludedProject(t *testing.T) {
	_, problems := loadRoutes(t, "  db: {image: db}\ninclude: [web/part.yaml]", "shop/web/.env", "VALUE=sesame",
		"shop/web/part.yaml", "services:\n"+routedWeb("http.routers.b.rule=Header(`Token`, `$VALUE`)"))
	if len(problems) != 1 || !strings.Contains(problems[0], "has a value from .env") {
		t.Errorf("got %q", problems)
	}
}
