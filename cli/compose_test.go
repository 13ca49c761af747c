package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const shopCompose = `services:
  web:
    image: example.com/web:1 # the site
    ports: ["8080:80"]
    environment:
      MODE: a
      DB_URL: postgres://app:${PASSWORD}@db
      API_TOKEN: hunter3
    volumes:
      - ./site.conf:/etc/site.conf:ro
  db:
    image: "example.com/db:${TAG}"
  log_shipper:
    image: example.com/shipper:1
    network_mode: service:db
`

// shopFiles returns a Compose project. The pairs replace text in its files.
func shopFiles(pairs ...string) map[string]string {
	r := strings.NewReplacer(pairs...)
	return map[string]string{
		"shop/compose.yaml": r.Replace(shopCompose),
		"shop/.env":         r.Replace("TAG=17\nPASSWORD=hunter2\n"),
		"shop/site.conf":    r.Replace("listen 80;\ngzip off;\n"),
	}
}

// words returns text with single spaces between the words of each line.
func words(text string) string {
	var lines []string
	for line := range strings.Lines(text) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	return strings.Join(lines, "\n")
}

func TestDiffOfComposeProjectUsesItsKeys(t *testing.T) {
	const web = "~ service shop/web shop/compose.yaml:2\n"
	for name, tc := range map[string]struct{ old, new, want string }{
		"image":           {"web:1", "web:2", web + `image "example.com/web:1" → "example.com/web:2"`},
		"variable":        {"MODE: a", "MODE: b", web + `environment.MODE "a" → "b"`},
		"port":            {"8080:80", "8081:80", web + `ports ["8080:80"] → ["8081:80"]`},
		"token":           {"hunter3", "hunter4", web + "environment.API_TOKEN changes (hidden)"},
		"moved into .env": {"MODE: a", "MODE: $PASSWORD", web + `environment.MODE "a" → (hidden)`},
		"value in .env": {
			"hunter2", "hunter4",
			"~ service shop/web shop/compose.yaml:7\nenvironment.DB_URL changes (hidden)",
		},
		"options": {
			"    ports:", "    init: true\n    healthcheck: {test: check, retries: 5}\n    ports:",
			web + "healthcheck.retries set to 5\n" + `healthcheck.test set to "check"` + "\ninit set to true",
		},
		"mounted file": {
			"gzip off", "gzip on",
			"~ service shop/web (restarts) shop/compose.yaml:2\n./site.conf changes:" +
				"\n@@ line 1\nlisten 80;\n- gzip off;\n+ gzip on;",
		},
		"service in another's Pod": {
			"shipper:1", "shipper:2",
			"~ service shop/db shop/compose.yaml:11\n" +
				`services.log_shipper.image "example.com/shipper:1" → "example.com/shipper:2"`,
		},
		"new service with a volume": {
			"service:db\n", "service:db\n  cache: {image: cache, volumes: ['data:/data']}\nvolumes:\n  data:\n",
			"+ service shop/cache shop/compose.yaml:16\n+ volume shop/data shop/compose.yaml:18",
		},
	} {
		t.Run(name, func(t *testing.T) {
			commitFiles(t, repository(t, shopFiles()), shopFiles(tc.old, tc.new))
			got := run(t, "diff", "HEAD~1", "HEAD", "--path", ".")
			changes := strings.Split(words(got.out)+"\n\n\n\n", "\n\n")[1]
			if diff := cmp.Diff(tc.want, changes); diff != "" {
				t.Errorf("(-want +got):\n%s%s", diff, got.err)
			}
			got = run(t, "diff", "HEAD~1", "HEAD", "--path", ".", "-o", "json")
			if strings.Contains(got.out, "hunter") {
				t.Errorf("P11: %s", got.out)
			}
		})
	}
}

func TestDiffShowsPlainSettingOfEnvFile(t *testing.T) {
	files := func(level string) map[string]string {
		return shopFiles("MODE: a", "MODE: $LEVEL", "TAG=17", "TAG=17\nLEVEL="+level)
	}
	commitFiles(t, repository(t, files("info")), files("debug"))
	got := words(run(t, "diff", "HEAD~1", "HEAD", "--path", ".").out)
	if !strings.Contains(got, `environment.MODE "info" → "debug"`) || strings.Contains(got, redact.Hidden) {
		t.Error(got)
	}
}

func TestLintNamesComposeKeys(t *testing.T) {
	files := shopFiles("  db:\n", "  db:\n    privileged: true\n")
	files["namespace.yaml"] = "{apiVersion: v1, kind: Namespace, " +
		"metadata: {name: shop, labels: {pod-security.kubernetes.io/enforce: baseline}}}\n"
	repository(t, files)
	got := run(t, "lint")
	if all := got.out + got.err; !strings.Contains(all, "shop/compose.yaml:12:5: services.db.privileged: ") ||
		!strings.Contains(all, "(service shop/db)") || strings.Contains(all, "spec.") {
		t.Errorf("%+v", got)
	}
}

func TestBlameFollowsOverridesAndVariables(t *testing.T) {
	repo := repository(t, shopFiles())
	first := display.ShortCommit(currentCommit().String())
	files := shopFiles("hunter2", "hunter4")
	files["shop/compose.override.yaml"] = "services:\n  web:\n    environment: [MODE=b]\n"
	commitFiles(t, repo, files)
	second := display.ShortCommit(currentCommit().String())
	for args, want := range map[string][]string{
		"web environment.MODE": {second + " shop/compose.override.yaml:3 services.web.environment.MODE"},
		"shop/web ports":       {first + " shop/compose.yaml:4 services.web.ports[0]"},
		"log_shipper image":    {first + " shop/compose.yaml:14 services.log_shipper.image"},
		"web environment.DB_URL": {
			first + " shop/compose.yaml:7 services.web.environment.DB_URL",
			second + " shop/.env:2 services.web.environment.DB_URL",
		},
	} {
		got := run(t, strings.Fields("blame --at HEAD --path . "+args)...)
		var rows []string
		for _, line := range strings.Split(words(got.out), "\n")[1:] {
			cells := strings.Fields(line)
			rows = append(rows, cells[0]+" "+cells[3]+" "+cells[4])
		}
		if diff := cmp.Diff(want, rows); diff != "" {
			t.Errorf("%s (-want +got):\n%s%s", args, diff, got.err)
		}
	}
	if got := run(t, "history", "web", "--at", "HEAD", "--path", "."); !strings.Contains(got.out, `MODE "a" → "b"`) {
		t.Errorf("history: %+v", got)
	}
}

func TestEditCommandsChangeComposeFiles(t *testing.T) {
	repository(t, shopFiles())
	for _, tc := range []struct {
		command, err string
		code         int
	}{
		{"set image web=example.com/web:2", "Update the images of service shop/web", 0},
		{"set image shop/log_shipper log_shipper=example.com/shipper:2", "", 0},
		{"set image db=example.com/db:18", "git add shop/.env ", 0},
		{"set image db=example.com/other:19", `set services.db.image to "example.com/other:19"`, 2},
		{"restart web", "Restart service shop/web", 0},
		{"restart deployment/web -n shop", "Restart service shop/web", 0},
		{"restart wbe", "no service or workload is called wbe", 2},
		{"run web", "has no x-mainstay.schedule", 2},
	} {
		if got := run(t, strings.Fields(tc.command)...); got.code != tc.code || !strings.Contains(got.err, tc.err) {
			t.Errorf("%s: %+v", tc.command, got)
		}
	}
	text, _ := os.ReadFile("shop/compose.yaml")
	before, after, _ := strings.Cut(string(text), "    x-mainstay:\n      restarted_at: ")
	_, after, _ = strings.Cut(after, "Z\"\n")
	if want := shopFiles("web:1", "web:2", "shipper:1", "shipper:2")["shop/compose.yaml"]; before+after != want {
		t.Errorf("the file is now:\n%s", text)
	}
}

func loadFiles(t *testing.T, files map[string]string) (objects []object.Object) {
	t.Helper()
	content := map[string][]byte{}
	for name, text := range files {
		content[name] = []byte(text)
	}
	set, problems, err := new(load.Loader).Load(t.Context(), load.Files(content, ""))
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	return commits.ObjectsOf(set.Objects)
}

// P4: somebody who outgrows Compose commits the rendered manifests, and nothing restarts.
func TestRenderedComposeProjectGivesTheSameObjects(t *testing.T) {
	files := shopFiles("service:db\n", `service:db
  migrate: {image: migrate, user: app, init: true, volumes: ["data:/data"], command: "sh -c 'echo $$HOME'"}
  api:
    image: api
    depends_on: {migrate: {condition: service_completed_successfully}}
    healthcheck: {test: check}
    x-mainstay: {restarted_at: "2026-01-02T03:04:05Z"}
volumes: {data: {}}
`)
	repository(t, files)
	rendered := run(t, "render")
	if rendered.code != 0 || strings.Contains(rendered.out, "hunter2") {
		t.Fatalf("%+v", rendered)
	}
	const url = "cG9zdGdyZXM6Ly9hcHA6aHVudGVyMkBkYg==" // DB_URL
	manifests := map[string]string{"shop.yaml": strings.ReplaceAll(rendered.out, redact.Hidden, url)}
	if diff := cmp.Diff(loadFiles(t, files), loadFiles(t, manifests)); diff != "" {
		t.Errorf("(-Compose +manifests):\n%s", diff)
	}
}

// runningProject returns the workloads of a project, each with a ready Pod.
func runningProject(t *testing.T, name string) (objects []object.Object) {
	for _, obj := range loadFiles(t, shopFiles("services:", "name: "+name+"\nservices:")) {
		if d, ok := obj.(*appsv1.Deployment); ok {
			pod := clitest.Owned(clitest.ReadyPod(name, d.Name+"-1"), "ReplicaSet", "apps/v1", d.Name, name+d.Name)
			pod.Labels, pod.Spec.Containers = d.Spec.Template.Labels, d.Spec.Template.Spec.Containers
			pod.Spec.InitContainers = d.Spec.Template.Spec.InitContainers
			objects = append(objects, d.DeepCopy(), pod)
		} else if service, ok := obj.(*corev1.Service); ok {
			objects = append(objects, service.DeepCopy())
		}
	}
	return append(objects, &corev1.Namespace{ObjectMeta: clitest.Meta("", name)})
}

func TestHintNamesServiceOfProjectThatIsCalledLikeAKind(t *testing.T) {
	cluster := clitest.ClusterAt(commit1, commit1[:12])
	cluster.Status.Level = object.Level
	c := startCluster(t, cluster, clitest.Node("n1"))
	statetest.Put(t, c.store, append(runningProject(t, "shop"), runningProject(t, "ingress")...)...)
	c.check(t, map[string]outcome{"logs web": {code: 2, err: "specify web -n ingress or shop/web"}})
}

func TestDiffListsOnlyTheFileThatAFolderGets(t *testing.T) {
	files := map[string]string{
		"home/compose.yaml": "services: {app: {image: app, volumes: ['./config:/config:rw']}}",
		"home/config/a":     "1",
	}
	commitFiles(t, repository(t, files), map[string]string{"home/config/b": "2"})
	got := words(run(t, "diff", "HEAD~1", "HEAD", "--path", ".").out)
	if !strings.Contains(got, "./config/b") || strings.Contains(got, "spec.template") {
		t.Error(got)
	}
}

func TestCommandsFindComposeServicesByName(t *testing.T) {
	cluster := clitest.ClusterAt(commit1, commit1[:12])
	cluster.Status.Level = object.Level
	n := clitest.Node("n1")
	n.Annotations = map[string]string{agentproxy.AddressAnnotation: "n1:7444"}
	c := startCluster(t, cluster, n)
	statetest.Put(t, c.store, append(runningProject(t, "shop"), runningProject(t, "blog")...)...)
	c.logLines = "hello\n"
	c.check(t, map[string]outcome{
		"logs shop/web":            {out: "hello\n"},
		"logs log_shipper -n blog": {out: "hello\n"},
		"logs shop":                {out: "log-shipper: hello\ndb: hello\nweb: hello\n"},
		"logs web":                 {code: 2, err: "specify blog/web or shop/web"},
		"logs shop/web db":         {out: "log-shipper: hello\ndb: hello\nweb: hello\n"},
		"logs":                     {code: 2, err: "choose one with -n blog or -n shop"},
		"logs shop/wbe":            {code: 1, err: "there is no service"},
		"ps wbe":                   {code: 1, err: "there is no service or project"},
		"exec --fresh shop/db":     {code: 2, err: "its own command would run twice"},
		"port-forward shop 80":     {code: 2, err: "specify what runs there"},
	})
	for command, want := range map[string]string{
		"describe service shop/web": "example.com/web:1",
		"ps shop":                   "log_shipper",
		"get services":              "log_shipper",
		"get shop/log_shipper":      "log_shipper",
		"get svc -A":                "ClusterIP",
		"get services -A -o json":   `"kind": "Service"`,
		"get projects":              "3 waiting",
		"status":                    "shop: db (not ready), log_shipper (not ready), web (not ready)",
	} {
		if got := c.run(t, strings.Fields(command)...); !strings.Contains(got.out, want) {
			t.Errorf("%s: %+v", command, got)
		}
	}
	inDirectory(t, shopFiles())
	t.Chdir("shop")
	wantParts(t, c.run(t, "logs", "web").out, "hello")
	wantParts(t, c.run(t, "logs").out, "db: hello")
}
