package cli

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/cli/lint"
)

// fluxKustomization deploys apps/NAME into the namespace NAME.
func fluxKustomization(name, more string) string {
	return "apiVersion: kustomize.toolkit.fluxcd.io/v1\nkind: Kustomization\n" +
		"metadata: {name: " + name + ", namespace: flux-system}\n" +
		"spec: {path: ./apps/" + name + ", targetNamespace: " + name + ", prune: true, " +
		"sourceRef: {kind: GitRepository, name: flux-system}" + more + "}\n---\n"
}

// fluxRepository has an application for each of the manifests. specs holds further fields of some.
func fluxRepository(manifests, specs map[string]string) map[string]string {
	files := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(manifests)) {
		files["cluster/apps.yaml"] += fluxKustomization(name, specs[name])
		files["apps/"+name+"/a.yaml"] = manifests[name]
	}
	return files
}

func serviceWithPort(name, port string) string {
	return "{apiVersion: v1, kind: Service, metadata: {name: " + name + "}, spec: {ports: [port: " + port + "]}}\n---\n"
}

func ingressTo(name, service, annotations string) string {
	return "{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: " + name + ", annotations: {" +
		annotations + "}}, spec: {rules: [{host: example.org, http: {paths: [{path: /" + name +
		", pathType: Prefix, backend: {service: {name: " + service + ", port: {number: 80}}}}]}}]}}\n---\n"
}

const (
	needsSecret   = ", envFrom: [secretRef: {name: absent}]"
	needsVariable = ", postBuild: {substituteFrom: [{kind: ConfigMap, name: absent}]}"
	cnpgDatabase  = "{apiVersion: postgresql.cnpg.io/v1, kind: Cluster, metadata: {name: db}}\n---\n"
)

func lintReport(t *testing.T, dir string) (report lint.Report) {
	t.Helper()
	if err := json.Unmarshal([]byte(run(t, "lint", "--offline", dir, "-o", "json").out), &report); err != nil {
		t.Fatal(err)
	}
	return report
}

func wantStatuses(t *testing.T, dir string, want map[string]string) {
	t.Helper()
	got := map[string]string{}
	for _, app := range lintReport(t, dir).Applications {
		got[app.Name] = string(app.Status)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("statuses -want +got:\n%s", diff)
	}
}

// skipBlocked sets up dir, and checks that lint passes, and that these objects of a kind stay.
func skipBlocked(t *testing.T, dir, kind string, want ...string) (settings string) {
	t.Helper()
	if got := run(t, "init", "--skip-blocked", "--offline", dir); got.code != 0 {
		t.Fatalf("%+v", got)
	}
	settings = textOfFile(t, dir+"/mainstay.yaml")
	if got := run(t, "lint", "--offline", dir); got.code != 0 || strings.Contains(got.err, "matches nothing") {
		t.Fatalf("%+v, settings:\n%s", got, settings)
	}
	var got []string
	for _, o := range lintReport(t, dir).Declared {
		if o.Kind == kind {
			got = append(got, o.Namespace+"/"+o.Name)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q; settings:\n%s", kind, got, want, settings)
	}
	return settings
}

func TestSkipBlockedLeavesWhatRunsOfArgoCD(t *testing.T) {
	inDirectory(t, argoRepository())
	settings := skipBlocked(t, "root", "Pod", "web/web")
	wantParts(t, settings, "- {kind: Application, namespace: argocd, name: api} # needs a Secret: api/db\n",
		"name: wiki} # not fetched: example.com\n", "name: pg} # cannot run: cloudnative-pg writes to the API")
	wantParts(t, run(t, "init", "--skip-blocked", "--offline").out, "is up to date")
}

func TestSkipBlockedSkipsWhatNeedsABlockedApplication(t *testing.T) {
	inDirectory(t, fluxRepository(map[string]string{
		"db":      podRunning("a", "a", needsSecret) + serviceWithPort("postgres", "5432"),
		"client":  podRunning("a", "a", ", args: [postgres.db.svc]"),
		"waiting": podRunning("a", "a", ""),
		"paused":  podRunning("a", "a", ""),
		"web":     podRunning("a", "a", "") + ingressTo("a", "absent", ""),
	}, map[string]string{"waiting": ", dependsOn: [name: client]", "paused": ", suspend: true"}))
	wantParts(t, skipBlocked(t, "cluster", "Pod", "web/a"),
		"name: client} # needs the database Service db/postgres", "name: waiting} # depends on Kustomization",
		"kind: Ingress, namespace: web, name: a} # cannot run: Service web/absent is not declared")
	wantStatuses(t, "cluster", map[string]string{
		"db": "Skipped", "client": "Skipped", "waiting": "Skipped", "paused": "Skipped", "web": "Runs",
	})
}

func TestSkipBlockedDoesNotDeployFilesOfSkippedApplication(t *testing.T) {
	files := fluxRepository(map[string]string{
		"web":  podRunning("a", "a", ""),
		"wiki": podRunning("a", "a", "") + podRunning("b", "b", needsSecret),
	}, nil)
	files["mainstay.yaml"] = "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: c}, spec: {skip: []}}"
	inDirectory(t, files)
	wantParts(t, skipBlocked(t, ".", "Pod", "web/a"), "# needs a Secret: wiki/absent")
}

func TestSkipBlockedSkipsWhatASkippedGuardGuards(t *testing.T) {
	const inWeb = ", metadata: {name: deny, namespace: web}, spec: {podSelector: {}}}\n---\n"
	const policy = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy" + inWeb
	const namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: web, " +
		"labels: {pod-security.kubernetes.io/enforce: baseline}}}\n---\n"
	for name, tc := range map[string]struct{ manifests, spec string }{
		"an unsupported policy":     {manifests: "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy" + inWeb},
		"in a blocked application":  {manifests: policy + podRunning("a", "a", needsSecret)},
		"in an unbuilt application": {manifests: policy + podRunning("a", "'${A}'", ""), spec: needsVariable},
		"a Pod Security Standard":   {manifests: namespace + podRunning("a", "a", needsSecret)},
	} {
		t.Run(name, func(t *testing.T) {
			pod := podRunning("a", "a", "")
			files := fluxRepository(map[string]string{"guard": tc.manifests, "web": pod, "wiki": pod},
				map[string]string{"guard": tc.spec})
			files["cluster/apps.yaml"] = strings.Replace(files["cluster/apps.yaml"], "targetNamespace: guard, ", "", 1)
			inDirectory(t, files)
			wantParts(t, skipBlocked(t, "cluster", "Pod", "wiki/a"), "name: web} # may be guarded by")
		})
	}
}

func TestSkipBlockedOpensNoPathOfASkippedRoute(t *testing.T) {
	const auth = "nginx.ingress.kubernetes.io/auth-type: basic, nginx.ingress.kubernetes.io/auth-secret: absent"
	inDirectory(t, fluxRepository(map[string]string{
		"web": podRunning("a", "a", "") + serviceWithPort("a", "80") + serviceWithPort("b", "80") +
			ingressTo("admin", "a", auth) + ingressTo("all", "a", "") + ingressTo("other", "b", ""),
	}, nil))
	skipBlocked(t, "cluster", "Ingress", "web/other")
}

func TestSkipBlockedLeavesClusterWideGuardToTheUser(t *testing.T) {
	inDirectory(t, fluxRepository(map[string]string{
		"guard": "{apiVersion: kyverno.io/v1, kind: ClusterPolicy, metadata: {name: add-auth}}\n",
		"web":   podRunning("a", "a", ""),
	}, nil))
	got := run(t, "init", "--skip-blocked", "--offline")
	wantParts(t, strings.Join(strings.Fields(got.out), " "), "ClusterPolicy add-auth (apps/guard/a.yaml:1) may guard")
	if settings := textOfFile(t, "cluster/mainstay.yaml"); got.code != 1 || strings.Contains(settings, "skip") {
		t.Errorf("%+v, settings:\n%s", got, settings)
	}
}

// secretForKMS is encrypted for no age key.
const secretForKMS = `apiVersion: v1
kind: Secret
metadata: {name: login}
stringData:
  token: ENC[AES256_GCM,data:YQ==,iv:YWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWE=,tag:YWFhYWFhYWFhYWFhYWFhYQ==,type:str]
sops:
  kms: [{arn: key, enc: YQ==}]
  lastmodified: "2026-01-01T00:00:00Z"
  mac: ENC[AES256_GCM,data:YQ==,iv:YWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWE=,tag:YWFhYWFhYWFhYWFhYWFhYQ==,type:str]
  encrypted_regex: ^stringData$
  version: 3.9.0
`

func TestSkipBlockedSkipsApplicationWithSOPSFileForAnotherKeyService(t *testing.T) {
	files := fluxRepository(map[string]string{"web": podRunning("a", "a", ""), "wiki": podRunning("a", "a", "")}, nil)
	files["apps/wiki/login.yaml"] = secretForKMS
	inDirectory(t, files)
	run(t, "init")
	wantStatuses(t, "cluster", map[string]string{"web": "Runs", "wiki": "CannotRun"})
	wantParts(t, skipBlocked(t, "cluster", "Pod", "web/a"), "name: wiki} # cannot run: the file is not encrypted for")
}

func TestSkipBlockedKeepsTheApplicationThatDeploysTheRoot(t *testing.T) {
	files := fluxRepository(map[string]string{"web": podRunning("a", "a", ""), "wiki": podRunning("a", "a", "")}, nil)
	root := strings.Replace(fluxKustomization("flux-system", ""), "./apps/flux-system", "./cluster", 1)
	files["cluster/root.yaml"], files["cluster/login.yaml"] = root, secretForKMS
	inDirectory(t, files)
	got := run(t, "init", "--skip-blocked", "--offline")
	wantParts(t, got.err, "not encrypted for an age key")
	if settings := textOfFile(t, "cluster/mainstay.yaml"); strings.Contains(settings, "skip") {
		t.Errorf("settings:\n%s", settings)
	}
}

func TestSkipBlockedServesNoGatewayOfAnUnreadClassWithParameters(t *testing.T) {
	const header = "{apiVersion: gateway.networking.k8s.io/v1, kind: "
	inDirectory(t, fluxRepository(map[string]string{
		"class": header + "GatewayClass, metadata: {name: envoy}, spec: {controllerName: example.com/a, " +
			"parametersRef: {group: example.com, kind: Proxy, name: '${A}'}}}\n",
		"edge": header + "Gateway, metadata: {name: edge}, spec: {gatewayClassName: envoy, " +
			"listeners: [{name: http, protocol: HTTP, port: 80}]}}\n",
		"web": podRunning("a", "a", ""),
	}, map[string]string{"class": needsVariable}))
	wantParts(t, skipBlocked(t, "cluster", "Gateway"), "may be guarded by GatewayClass")
}

func routedProject(name, more string) string {
	return "services: {web: {image: web, expose: [80], labels: [traefik.enable=true, " +
		"'traefik.http.routers." + name + ".rule=Host(`" + name + ".org`)'" + more + "]}}\n"
}

func TestSkipBlockedLeavesWhatRunsOfCompose(t *testing.T) {
	inDirectory(t, map[string]string{
		"api/compose.yaml":  "services: {api: {build: ., image: 'api:dev'}}\n",
		"auth/compose.yaml": routedProject("auth", ", 'traefik.http.middlewares.sso.forwardauth.address=${URL:?}'"),
		"nas/compose.yaml":  routedProject("nas", ", traefik.http.routers.nas.middlewares=sso@docker"),
		"shop/compose.yaml": routedProject("shop", ""),
		"db/compose.yaml":   "services: {pg: {image: 'postgres:${TAG:?}'}}\n",
		"wiki/compose.yaml": "services: {wiki: {image: wiki, environment: {DB_HOST: pg}}}\n",
		"blog/compose.yaml": "services: {blog: {image: blog, environment: {DB_HOST: pg}}, pg: {image: postgres}}\n",
		"sql/compose.yaml":  "services: {sql: {image: 'pg:14', environment: {URL: 'sql://pg:x@sql'}}}\n",
		"old [1].yml":       "metadata: {name: old}\n",
	})
	wantParts(t, skipBlocked(t, ".", "Namespace", "/blog", "/shop", "/sql"),
		"- {kind: Project, name: api} # needs a build: api\n", "name: auth} # needs variables: URL\n")
	wantParts(t, textOfFile(t, ".mainstayignore"), `/old \[1].yml`)
}

func TestSkipBlockedServesNoSiteThatASkippedTraefikMayGuard(t *testing.T) {
	inDirectory(t, map[string]string{
		"edge/compose.yaml": "services: {edge: {image: 'traefik:${TAG:?}', " +
			"command: --providers.docker --entrypoints.web.http.middlewares=sso@file}}\n",
		"shop/compose.yaml": routedProject("shop", ""),
	})
	wantParts(t, skipBlocked(t, ".", "IngressRoute"), "kind: IngressRoute} # the Traefik of the skipped project edge")
	wantStatuses(t, ".", map[string]string{"edge": "Skipped", "shop": "Runs"})
}
