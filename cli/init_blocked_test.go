package cli

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5"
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

	usesSettings   = ", envFrom: [secretRef: {name: settings}]"
	settingsSecret = "{apiVersion: v1, kind: Secret, metadata: {name: settings}}\n---\n"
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

func TestSkipBlockedKeepsTheNeighborsOfADatabase(t *testing.T) {
	release := func(name, values string) string {
		return "{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: " + name + "}, " +
			"spec: {values: {" + values + "}, chart: {spec: {chart: ./chart, " +
			"sourceRef: {kind: GitRepository, name: flux-system, namespace: flux-system}}}}}\n---\n"
	}
	const namedLikeItsNamespace = "{apiVersion: k8s.mariadb.com/v1alpha1, kind: MariaDB, metadata: {name: shop}}\n---\n"
	files := fluxRepository(map[string]string{
		"home": cnpgDatabase + settingsSecret + release("clock", "") + release("wiki", "secret: settings"),
		"shop": namedLikeItsNamespace + release("weather", "") + release("cart", "url: 'mysql://shop:3306'"),
	}, nil)
	files["chart/Chart.yaml"] = "{apiVersion: v2, name: chart, version: 1.0.0}"
	files["chart/templates/a.yaml"] = podRunning("'{{ .Release.Name }}'", "a",
		"{{ with .Values.secret }}, envFrom: [secretRef: {name: {{ . }} }]{{ end }} ")
	inDirectory(t, files)
	settings := skipBlocked(t, "cluster", "Pod", "home/clock", "home/wiki", "shop/weather")
	wantParts(t, settings, "name: cart} # cannot run: needs the database MariaDB shop/shop")
	wantStatuses(t, "cluster", map[string]string{
		"home": "Runs", "clock": "Runs", "wiki": "Unchecked",
		"shop": "Runs", "weather": "Runs", "cart": "Skipped",
	})
	wantParts(t, strings.Join(strings.Fields(run(t, "init", "--offline", "cluster").out), " "),
		"Nothing creates the database Cluster home/db", "used by HelmRelease home/wiki. This is a guess")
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
	settings := skipBlocked(t, "cluster", "Pod", "web/a", "wiki/a")
	wantParts(t, settings, `{url: "./cluster/login.yaml"} # cannot run: the file is not encrypted for an age key`)
	if strings.Contains(settings, "name: flux-system") {
		t.Errorf("settings:\n%s", settings)
	}
}

func TestSkipBlockedSkipsSingleObjectsOfTheApplicationThatDeploysTheRoot(t *testing.T) {
	root := strings.NewReplacer("./apps/root", "./cluster", "targetNamespace: root, ", "")
	inDirectory(t, map[string]string{
		"cluster/root.yaml":          root.Replace(fluxKustomization("root", "")),
		"cluster/kustomization.yaml": "resources: [root.yaml, pods.yaml]\n",
		"cluster/pods.yaml":          podRunning("a", "a", "") + podRunning("b", "b", needsSecret),
	})
	wantParts(t, skipBlocked(t, "cluster", "Pod", "default/a"), "name: b} # needs a Secret")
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
		"- {kind: Project, name: api} # cannot run: ", "name: auth} # needs variables: URL\n")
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

func TestSkipBlockedSkipsResourcesOfTheRootKustomization(t *testing.T) {
	inDirectory(t, map[string]string{
		"root/kustomization.yaml": "resources:\n- web.yaml\n- absent.yaml\n- ../base\n- https://example.com/a.yaml\n",
		"root/web.yaml":           podRunning("web", "a", ""),
		"base/kustomization.yaml": "resources: [secret.yaml, wiki.yaml]\n",
		"base/secret.yaml":        secretForKMS,
		"base/wiki.yaml":          podRunning("wiki", "a", ", envFrom: [secretRef: {name: login}]"),
	})
	if _, err := git.PlainInit(".", false); err != nil {
		t.Fatal(err)
	}
	wantParts(t, run(t, "init", "--skip-blocked", "--offline", "root").out, "If it has policies")
	wantParts(t, textOfFile(t, "root/mainstay.yaml"), `{url: "./root/absent.yaml"} # cannot run`,
		`{url: "./base/secret.yaml"} # cannot run`, `{url: "https://example.com/a.yaml"} # not fetched`,
		"name: wiki} # needs a Secret")
	wantParts(t, run(t, "render", "--offline", "root").out, "name: web")
}

func TestSkipBlockedIgnoresBrokenKustomizationAndWhatItGuards(t *testing.T) {
	inDirectory(t, map[string]string{
		"web.yaml":                  podRunning("web", "a", ""),
		"broken/kustomization.yaml": "resources: [policy.yaml]\npatches: [path: absent.yaml]\n",
		"broken/policy.yaml": "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: a}\n" +
			"spec: {podSelector: {}}\n",
	})
	wantParts(t, skipBlocked(t, ".", "Pod"), "name: web} # may be guarded by NetworkPolicy")
	wantParts(t, textOfFile(t, ".mainstayignore"), "\n/broken\n")
}

func TestSkipBlockedSkipsWhatABrokenResourceGuards(t *testing.T) {
	inDirectory(t, map[string]string{
		"kustomization.yaml": "namespace: web\nresources:\n- web.yaml\n- policy.yaml\n",
		"web.yaml":           podRunning("web", "a", ""),
		"policy.yaml":        "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: a\n",
	})
	wantParts(t, skipBlocked(t, ".", "Pod"), `{url: "./policy.yaml"}`, "name: web} # may be guarded by NetworkPolicy")
}

func TestSkipBlockedSkipsOneOfTwoApplicationsThatBuildTheSameObject(t *testing.T) {
	const shared = "{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: a}, value: "
	pod := podRunning("a", "a", "")
	inDirectory(t, fluxRepository(map[string]string{"web": pod + shared + "1}", "wiki": pod + shared + "2}"}, nil))
	run(t, "init")
	wantStatuses(t, "cluster", map[string]string{"web": "Runs", "wiki": "CannotRun"})
	skipBlocked(t, "cluster", "Pod", "web/a")
}

func TestManifestOfNamespaceReplacesManagedMetadata(t *testing.T) {
	const application = "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, " +
		"spec: {source: {repoURL: 'https://example.com/a', path: apps/web}, destination: {namespace: web}, " +
		"syncPolicy: {syncOptions: [CreateNamespace=true], managedNamespaceMetadata: {labels: {a: managed}}}}}\n"
	inDirectory(t, map[string]string{
		"root/a.yaml": application,
		"root/mainstay.yaml": "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: c}, " +
			"spec: {repositoryURLs: ['https://example.com/a']}}",
		"apps/web/a.yaml": podRunning("a", "a", "") + "{apiVersion: v1, kind: Namespace, metadata: {name: web}}\n",
	})
	if _, err := git.PlainInit(".", false); err != nil {
		t.Fatal(err)
	}
	wantStatuses(t, "root", map[string]string{"a": "Runs"})
}
