package convert

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project/projecttest"
)

// convertServices converts the project shop, given the content of its key services. files are pairs of a name and a
// content.
func convertServices(t *testing.T, services string, files ...string) Result {
	t.Helper()
	tree := map[string]string{"shop/compose.yaml": "services:" + strings.ReplaceAll("\n"+services, "\n", "\n  ")}
	for pair := range slices.Chunk(files, 2) {
		tree["shop/"+pair[0]] = pair[1]
	}
	result, err := Convert(t.Context(), projecttest.Read(t, tree), object.ClusterSpec{}, Imports{})
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// wantFindings checks that each problem and note begins with one of want.
func wantFindings(t *testing.T, result Result, want ...string) {
	t.Helper()
	var got []string
	for _, problem := range result.Problems {
		got = append(got, "refused "+problem.Message)
	}
	for _, finding := range result.Notes {
		got = append(got, "noted "+finding.Problem.Message)
	}
	for i := range got {
		if j := slices.IndexFunc(want, func(w string) bool { return strings.HasPrefix(got[i], w) }); j >= 0 {
			got[i] = want[j]
		}
	}
	if diff := cmp.Diff(slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(got))); diff != "" {
		t.Errorf("findings (-want +got):\n%s", diff)
	}
}

// fieldOf returns a field of the object Kind/name, or nil. Spaces separate the steps of its path. Some stand for
// several: pod, container, and option:NAME for a Docker option of the container web.
func fieldOf(result Result, id, path string) any {
	path = strings.NewReplacer(
		"container ", "spec template spec containers 0 ",
		"pod ", "spec template spec ",
		"option:", "spec template metadata annotations "+dockeropts.ContainerOptionKey("web", ""),
	).Replace(path)
	for _, o := range result.Objects {
		var value any
		text, _ := json.Marshal(o.Value)
		_ = json.Unmarshal(text, &value)
		if id == stepInto(value, "kind").(string)+"/"+stepInto(value, "metadata", "name").(string) {
			return stepInto(value, strings.Fields(path)...)
		}
	}
	return "there is no " + id
}

func stepInto(value any, steps ...string) any {
	for _, step := range steps {
		if list, ok := value.([]any); ok && int(step[0]-'0') < len(list) {
			value = list[step[0]-'0']
		} else {
			fields, _ := value.(map[string]any)
			value = fields[step]
		}
	}
	return value
}

// wantFields compares fields of an object with a YAML mapping from their paths to their values.
func wantFields(t *testing.T, result Result, id, fields string) {
	t.Helper()
	var want map[string]any
	if err := yaml.Unmarshal([]byte("{"+fields+"}"), &want); err != nil {
		t.Fatal(err)
	}
	for _, path := range slices.Sorted(maps.Keys(want)) {
		if diff := cmp.Diff(want[path], fieldOf(result, id, path)); diff != "" {
			t.Errorf("%s %s (-want +got):\n%s", id, path, diff)
		}
	}
}

func TestServiceKeysBecomeFields(t *testing.T) {
	for _, tc := range [][2]string{
		{``, `spec strategy: {type: Recreate}, pod terminationGracePeriodSeconds: 10, pod enableServiceLinks: false,
			pod automountServiceAccountToken: false, container imagePullPolicy: IfNotPresent, option:plain: "true",
			option:restart: "no", option:oneShot: "true", option:healthCheck: "{}", option:noCommand: null`},
		{`restart: unless-stopped`, `option:restart: null, option:oneShot: null`},
		{`restart: "on-failure:3"`, `option:restart: "on-failure:3"`},
		{`restart: always, deploy: {restart_policy: {condition: none}}`, `option:restart: "no"`},
		{`command: "sh -c 'echo $$(id) $$$$'"`, `container args: [sh, -c, "echo $$(id) $$$$"]`},
		{`command: []`, `option:noCommand: "true"`},
		{`entrypoint: "", command: [a]`, `option:noEntrypoint: "true", container args: [a]`},
		{`entrypoint: [""]`, `option:noEntrypoint: "true", container command: null`},
		{`environment: [A=$$(B), B=$$B, UNSET, a.b=]`,
			`container env: [{name: A, value: "$$(B)"}, {name: B, value: "$B"}, {name: a.b}]`},
		{`healthcheck: {test: "test $$$$", interval: 1500ms}`, `container readinessProbe: {periodSeconds: 2,
			exec: {command: [/bin/sh, -c, "test $$$$"]}, timeoutSeconds: 30, failureThreshold: 3}`},
		{`healthcheck: {retries: 9}`, `container readinessProbe: null, option:healthCheck: '{"retries":9}'`},
		{`healthcheck: {test: [NONE]}`, `container readinessProbe: null, option:healthCheck: null`},
		{`healthcheck: {start_period: 1h}`, `spec progressDeadlineSeconds: 4200`},
		{`cpus: 0.3, mem_limit: 1g, mem_reservation: 1k`, `option:memorySwap: "2147483648", container resources:
			{limits: {cpu: 300m, memory: 1Gi}, requests: {cpu: "0", memory: "0"}}, option:memoryReservation: "1024"`},
		{`cpu_quota: 50000`, `container resources limits: {cpu: 500m}`},
		{`ulimits: {memlock: -1}`, `option:ulimits: '{"memlock":{"soft":-1,"hard":-1}}'`},
		{`gpus: all`, `option:deviceRequests: "[{}]"`},
		{`devices: [/dev/dri]`, `option:devices: '[{"host":"/dev/dri"}]'`},
		{`tmpfs: ["/run:size=1m"]`, `option:tmpfs: '{"/run":"size=1m"}'`},
		{`cap_add: [cap_sys_admin], security_opt: ["no-new-privileges:true", "label:disable"]`,
			`container securityContext:
			{capabilities: {add: [SYS_ADMIN]}, allowPrivilegeEscalation: false, seLinuxOptions: {type: spc_t}}`},
		{`hostname: db.example.com`, `pod hostnameOverride: db.example.com`},
		{`hostname: My_DB`, `pod hostnameOverride: null,
			spec template metadata annotations docker.mainstay.dev/hostname: My_DB`},
		{`scale: 3`, `spec replicas: 3, spec strategy rollingUpdate: {maxSurge: 0, maxUnavailable: 1}`},
		{`deploy: {replicas: 3, update_config: {parallelism: 0}}`, `spec strategy: {type: Recreate}`},
		{`deploy: {update_config: {order: start-first}}`,
			`spec strategy rollingUpdate: {maxSurge: 1, maxUnavailable: 0}`},
		{`platform: linux/x86_64, deploy: {placement: {constraints: [node.labels.disk != hdd]}}`,
			`pod affinity nodeAffinity requiredDuringSchedulingIgnoredDuringExecution ` +
				`nodeSelectorTerms 0 matchExpressions:
			[{key: kubernetes.io/arch, operator: In, values: [amd64]}, {key: disk, operator: NotIn, values: [hdd]}]`},
	} {
		t.Run(tc[0], func(t *testing.T) {
			result := convertServices(t, "web: {image: web, "+tc[0]+"}")
			wantFindings(t, result)
			wantFields(t, result, "Deployment/web", strings.ReplaceAll(tc[1], "\t", " "))
		})
	}
}

func TestImpossibleServicesAreRefused(t *testing.T) {
	const db = "\ndb: {image: db}"
	for services, want := range map[string]string{
		`a_b: {image: a}` + "\n" + `a-b: {image: b}`:          "a_b: would run under the name a-b",
		`web: {image: a, restart: sometimes}`:                 "web.restart: must be",
		`web: {image: a, platform: windows/amd64}`:            "web.platform: is not supported",
		`web: {image: a, security_opt: [seccomp=a.json]}`:     "web.security_opt[0]: is not supported",
		`web: {image: a, memswap_limit: 1g}`:                  "web.memswap_limit: needs a memory limit",
		`web: {image: a, deploy: {mode: global-job}}`:         "web.deploy.mode: is not supported",
		`web: {image: a, pid: "service:db"}` + db:             "web.pid: only services that share a network",
		`web: {image: a, pre_stop: [command: a, command: b]}`: "web.pre_stop[1]: a service can have only one",

		`web: {image: a, pid: host, network_mode: "service:db"}` + db: "web.pid: must be host for all",
		`web: {image: a, depends_on: {db: {condition: service_healthy}}}
db: {image: db, healthcheck: {disable: true}}`: "web.depends_on.db: db cannot become healthy",
	} {
		result := convertServices(t, services)
		result.Problems, result.Notes = result.Problems[:min(1, len(result.Problems))], nil
		wantFindings(t, result, "refused services."+want)
	}
}

func TestSecretTextIsOnlyInTheSecret(t *testing.T) {
	result := convertServices(t, `
web:
  image: web
  env_file: web.env
  environment: {URL: "db://${PASSWORD}", "a b": "${PASSWORD}", MODE: fast}
  entrypoint: run --password ${PASSWORD}
  command: [--user, admin, "--password=${PASSWORD}"]
  healthcheck: {test: [CMD, ping, "${PASSWORD}"]}
  post_start: [{command: [login, "${PASSWORD}"]}]
  labels: {token: "${PASSWORD}"}`, ".env", "PASSWORD=hunter2", "web.env", "TOKEN=hunter2")
	text, _ := json.Marshal([]any{fieldOf(result, "Deployment/web", ""), result.Notes})
	if strings.Contains(string(text), "hunter2") {
		t.Errorf("the password is in %s", text)
	}
	wantFields(t, result, "Deployment/web", `container env 0: {name: MODE, value: fast},
		container env 1: {name: TOKEN, valueFrom: {secretKeyRef: {name: web.env, key: TOKEN}}},
		container args: [--user, admin, "$(MAINSTAY_COMMAND_2)"],
		container readinessProbe exec command: [ping, "$(MAINSTAY_HEALTHCHECK_2)"]`)
	wantFields(t, result, "Secret/web.env", `data TOKEN: aHVudGVyMg==, data MAINSTAY_HEALTHCHECK_2: aHVudGVyMg==`)
	hidden, _ := fieldOf(result, "Deployment/web", "option:hiddenEnv").(string)
	if strings.Contains(hidden, "TOKEN") || !strings.Contains(hidden, "MAINSTAY_COMMAND_2") {
		t.Errorf("the hidden variables are %s", hidden)
	}
}

func TestLabelsCannotRedirectSelectors(t *testing.T) {
	result := convertServices(t, `web: {image: a, labels: {tier: back, a: b c, network.compose.mainstay.dev/x: x}}`)
	wantFields(t, result, "Deployment/web", `spec template metadata labels tier: back,
		spec template metadata labels a: null, spec template metadata labels network.compose.mainstay.dev/x: null`)
}

func TestLabelsReachTheContainer(t *testing.T) {
	result := convertServices(t, `web:
  image: a
  labels: {a: b c, autoheal: "true", com.docker.compose.project: x, key: "${KEY}"}`, ".env", "KEY=hunter2")
	const want = `{"a":"b c","autoheal":"true","key":"$(MAINSTAY_LABELS_3)"}`
	if got := fieldOf(result, "Deployment/web", "option:labels"); got != want {
		t.Errorf("labels = %v, want %s", got, want)
	}
	wantFindings(t, result,
		"noted services.web.labels.autoheal: autoheal never restarts this service",
		"noted services.web.labels.com.docker.compose.project: has no effect")
}

func TestDependenciesOrderWorkloads(t *testing.T) {
	result := convertServices(t, `
web:
  image: web
  links: [cache]
  depends_on:
    db: {condition: service_healthy, required: false}
    db_init: {condition: service_completed_successfully}
    idle: {condition: service_healthy}
cache: {image: cache}
db: {image: db}
db_init: {image: db, restart: "on-failure:2", depends_on: [db]}
idle: {image: idle, scale: 0}`)
	wantFields(t, result, "Deployment/web", `metadata annotations mainstay.dev/after:
		"Deployment/cache:started:restart, Deployment/db:optional, Job/db-init"`)
	wantFields(t, result, "Job/db-init", `metadata annotations: {mainstay.dev/after: "Deployment/db:started"},
		spec backoffLimit: 2, pod restartPolicy: OnFailure`)
}

func TestJobRunsAgainWhenItsFilesChange(t *testing.T) {
	const seed = `seed: {image: a, volumes: ["./seed.sh:/seed.sh:ro"], deploy: {mode: replicated-job}}`
	templateWith := func(script string) any {
		return fieldOf(convertServices(t, seed, "seed.sh", script), "Job/seed", "spec template")
	}
	if cmp.Equal(templateWith("a"), templateWith("b")) {
		t.Error("the template has not changed")
	}
}

func TestStartFirstNeverRunsTwoWritersOfAHostPath(t *testing.T) {
	const web = `web: {image: a, ports: ["80:80"], deploy: {update_config: {order: start-first}}, volumes: `
	result := convertServices(t, web+`["/srv/db:/data"]}`)
	wantFindings(t, result, "noted services.web.deploy.update_config.order: start-first has no effect")
	wantFields(t, result, "Deployment/web", `spec strategy: {type: Recreate}, container ports 0 hostPort: 80`)
	result = convertServices(t, web+`["/srv/www:/www:ro"]}`)
	wantFields(t, result, "Deployment/web", `spec strategy type: RollingUpdate`)
}

func TestServicesOnOneNetworkStartInOrder(t *testing.T) {
	result := convertServices(t, `
app: {image: a, network_mode: "container:tunnel", depends_on: {setup: {condition: service_completed_successfully}}}
setup: {image: a, network_mode: "service:web", depends_on: {web: {condition: service_healthy}}}
web: {image: a, container_name: tunnel, stop_grace_period: 3s}
late: {image: a, network_mode: "service:web", depends_on: [outside]}
outside: {image: a, depends_on: [web]}`)
	wantFindings(t, result, "noted services.late.depends_on.outside: has no effect: late starts together with web")
	wantFields(t, result, "Deployment/web", `pod initContainers 0 name: web, pod initContainers 0 restartPolicy: Always,
		pod initContainers 1 name: setup, pod initContainers 1 restartPolicy: null, container name: app,
		pod containers 1 name: late, option:awaitReady: "true", option:stopSeconds: "3",
		metadata annotations mainstay.dev/after: null`)
}

func TestObjectNamesAreDNSLabels(t *testing.T) {
	long := strings.Repeat("a", 70)
	for name, want := range map[string]string{
		"My_App.v2": "my-app-v2",
		"_x_":       "x",
		"__":        composeview.ShortHash("__"),
		long:        long[:54] + "-" + composeview.ShortHash(long),
	} {
		if got := objectName(name); got != want {
			t.Errorf("objectName(%q) = %q, want %q", name, got, want)
		}
	}
}

func TestP9ServiceThatOnlyTheAgentRestartsIsNoted(t *testing.T) {
	const note = ": the service is not restarted while the node's agent"
	for keys, want := range map[string][]string{
		"restart: always, privileged: true":                     {"noted services.web.privileged" + note},
		"restart: on-failure, cap_add: [CHOWN, net_admin]":      {"noted services.web.cap_add[1]" + note},
		"restart: always, cap_add: [SYS_ADMIN]":                 {"noted services.web.cap_add[0]" + note},
		"restart: always, cap_add: [CHOWN]":                     nil,
		"restart: always, privileged: true, network_mode: host": nil,
		"privileged: true":                                      nil,
	} {
		wantFindings(t, convertServices(t, "web: {image: app, "+keys+"}"), want...)
	}
}
