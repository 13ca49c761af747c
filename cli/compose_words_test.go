package cli

import (
	"bytes"
	"cmp"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/cli/backup"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/preview"
	"github.com/mainstay-cluster/mainstay/forge/review"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/server/leader"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// blogProject has the markers #web, #db, #service, #volume and #top, which edits replace with further keys.
const blogProject = `name: my_blog
x-mainstay: {node: n1}
services:
  web:
    image: web:1
    expose: [80]
    x-mainstay: {host: blog.example.com}
    depends_on: [main_db]
    volumes: [./site.conf:/etc/site.conf:ro, ./data/uploads:/uploads, /srv/media:/media, /etc/localtime:/tz:ro]
    #web
  main_db:
    image: db:1
    environment: {PASSWORD: "${PASSWORD}"}
    volumes: [db_data:/data]
    #db
  #service
volumes:
  db_data: {}
  #volume
#top
`

// blogEdit is a commit on top of blogProject.
type blogEdit struct {
	Web, DB  string   // further keys of these services, separated by semicolons
	Edits    []string // pairs that replace text in any file
	Manifest string
	Message  string
	Want     []string // texts that the plan must contain, with single spaces
}

func (e blogEdit) files() map[string][]byte {
	const cluster = "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: test}, " +
		"spec: {holdDeletions: true}}"
	keys := func(list string) string { return strings.ReplaceAll(list, "; ", "\n    ") }
	edits := strings.NewReplacer(append([]string{"#web", keys(e.Web), "#db", keys(e.DB)}, e.Edits...)...)
	files := map[string][]byte{}
	for name, text := range map[string]string{
		"mainstay.yaml":     cluster,
		"blog/compose.yaml": blogProject,
		"blog/.env":         "PASSWORD=hunter2\n",
		"blog/site.conf":    "gzip off;\n",
		"blog/conf/a.conf":  "a\n",
		"admin.yaml":        e.Manifest,
	} {
		files[name] = []byte(edits.Replace(text))
	}
	return files
}

// blogCluster is a cluster with two nodes in which blogProject is active.
type blogCluster struct {
	loader load.Loader
	store  *state.Store
}

func newBlogCluster(t *testing.T) *blogCluster {
	cluster := &object.Cluster{ObjectMeta: clitest.Meta("", "test")}
	cluster.Status = object.ClusterStatus{Revision: "one", Level: object.Level}
	gitsync.PlanRules.Default(cluster)
	objects := []object.Object{cluster}
	for _, name := range []string{"n1", "n2"} {
		n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
		n.Labels = map[string]string{corev1.LabelHostname: name, corev1.LabelArchStable: "amd64"}
		n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		n.Status.Allocatable = corev1.ResourceList{corev1.ResourcePods: resource.MustParse("20")}
		n.Status.DeclaredFeatures = []string{dockeropts.FeatureDockerOptions, object.FeatureVolumeTasks}
		objects = append(objects, n)
	}
	c, store := &blogCluster{}, statetest.New(t, objects...)
	set, problems, err := c.loader.Load(t.Context(), load.Files(blogEdit{}.files(), ""))
	if err == nil && len(problems) == 0 {
		_, err = store.Update(t.Context(), func(tx *state.Txn) error {
			var p plan.Plan
			p, problems = plan.Compute(gitsync.Desired(set), gitsync.PlanRules, tx)
			plan.Apply(tx, p, plan.Commit{Hash: "one"}, time.Now())
			return nil
		})
	}
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	c.store = store
	return c
}

// plan returns what `mainstay plan` prints for a commit, and the comment on its pull request.
func (c *blogCluster) plan(t *testing.T, e blogEdit) (printed, comment string) {
	set, problems, err := c.loader.Load(t.Context(), load.Files(e.files(), ""))
	report := effect.Report{Problems: problems}
	if err == nil && len(problems) == 0 {
		cluster := simulate.Cluster{Controllers: leader.Controllers(nil), Rules: gitsync.PlanRules}
		commit := simulate.Commit{Deletes: plan.DeletedVolumes(e.Message), Transfers: plan.TransferTrailers(e.Message)}
		report, err = simulate.Run(t.Context(), c.store.View(), cluster, gitsync.Desired(set), commit)
	}
	var out bytes.Buffer
	report.Notes = append(report.Notes, set.Notes...)
	if err != nil || preview.Print(&out, &report) != nil {
		t.Fatal(err)
	}
	output.PrintNotes(&out, report.Notes)
	return words(out.String()), (&review.Review{Report: report}).Comment(review.CommentLimits{MaxBytes: 1 << 16})
}

// kubernetesWords matches what the user of a Compose file has never learnt. It allows the kinds that an administrator
// has declared, and the name of the Pod Security Standards.
var kubernetesWords = regexp.MustCompile(`\b(Pods?\b($|[^ ]| [^S])|(Deployment|ReplicaSet|DaemonSet|Job|Namespace|` +
	`NetworkPolicy|IngressRoute|Middleware|RuntimeClass)s?\b|Service[ :]|[Cc]laim|emptyDir|host(Path|Port)|` +
	`spec\.(template|ports|routes|resources)|metadata|securityContext|mainstay\.dev|(requests|limits)\.|optional:|` +
	`route-|dir\.|files\.|db-data|main-db|my-blog|MAINSTAY_|checksum|moved in|hunter)`)

// manifestNames matches the names of objects that only a manifest can declare.
var manifestNames = regexp.MustCompile(`(ResourceQuota|Secret|ConfigMap|-n) my-blog`)

func TestComposePlansAndProblemsUseComposeWords(t *testing.T) {
	c := newBlogCluster(t)
	var cases map[string]blogEdit
	text, err := os.ReadFile("testdata/compose-edits.yaml")
	if err = cmp.Or(err, yaml.UnmarshalStrict(text, &cases)); err != nil || len(cases) == 0 {
		t.Fatal(err)
	}
	for _, name := range slices.Sorted(maps.Keys(cases)) {
		t.Run(name, func(t *testing.T) {
			printed, comment := c.plan(t, cases[name])
			for _, want := range cases[name].Want {
				if !strings.Contains(printed, want) {
					t.Errorf("want %q in:\n%s", want, printed)
				}
			}
			for line := range strings.Lines(manifestNames.ReplaceAllString(printed+"\n"+comment, "")) {
				if word := kubernetesWords.FindString(line); word != "" {
					t.Errorf("%q leaks in: %s", word, line)
				}
			}
		})
	}
}

func TestHoldCountsThePartsOfAProject(t *testing.T) {
	printed, comment := newBlogCluster(t).plan(t, blogEdit{Edits: []string{"name: my_blog", "name: other"}})
	const deleted = "2 services, 2 volumes and 1 network"
	if !strings.Contains(printed, "it would delete "+deleted+", with project my_blog and everything in it") {
		t.Errorf("the plan is:\n%s", printed)
	}
	if text := printed + comment; strings.Contains(text, "object") {
		t.Errorf("it speaks of objects:\n%s", text)
	}
}

func TestPlanShowsFieldsIfEarlierReleaseKeptNoKeys(t *testing.T) {
	c := newBlogCluster(t)
	statetest.Update(t, c.store, func(tx *state.Txn) {
		for _, source := range slices.Collect(state.List[*object.Source](tx, "my-blog")) {
			source = source.DeepCopy()
			source.Spec.Keys = ""
			tx.Update(source)
		}
	})
	if got, _ := c.plan(t, blogEdit{}); !strings.Contains(got, "No changes") {
		t.Errorf("the plan for the active commit is:\n%s", got)
	}
	got, _ := c.plan(t, blogEdit{Edits: []string{"web:1", "web:2", "blog.example", "www.example"}})
	wants := []string{"~ service my_blog/web", `.image "web:1" → "web:2"`, "www.example.com", "1 replaced"}
	for _, want := range wants {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in:\n%s", want, got)
		}
	}
	if strings.Contains(got, "main_db blog") || strings.Contains(got, "set to") {
		t.Errorf("the plan lists what does not change:\n%s", got)
	}
}

func TestP11KeptKeysHoldNoSecretValue(t *testing.T) {
	edit := blogEdit{
		Web: `command: [run, "${PASSWORD}"]; entrypoint: "sh ${PASSWORD}"; healthcheck: {test: "check ${PASSWORD}"}; ` +
			`post_start: [{command: "login ${PASSWORD}"}]; build: {context: ., args: {A: hunter3}}; x-own: hunter4; ` +
			`logging: {driver: splunk, options: {splunk-token: hunter5}}; env_file: .env; pull_policy: always; ` +
			`labels: {a: "${PASSWORD}", widget.password: hunter6, url: "http://a:hunter7@b", ` +
			`traefik.http.middlewares.m.basicauth.users: "a:{SHA}hunter8"}`,
		DB: "secrets: [pass]; configs: [conf]",
		Edits: []string{
			"#volume", "share: {driver_opts: {type: cifs, device: //nas/a, o: 'username=a,password=hunter9'}}",
			"#top", "secrets: {pass: {environment: PASSWORD}}\nconfigs: {conf: {content: 'password: hunter10'}}",
		},
	}
	set, problems, err := new(load.Loader).Load(t.Context(), load.Files(edit.files(), ""))
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	keys := set.Inventories[0].Keys
	if strings.Contains(keys, "hunter") || !strings.Contains(keys, "web:1") {
		t.Errorf("the keys are %s", keys)
	}
}

func TestPlanRefusesChangeOfBoundComposeVolume(t *testing.T) {
	c := newBlogCluster(t)
	key := state.Key{Namespace: "my-blog", Name: "db-data"}
	claim, _ := state.Get[*corev1.PersistentVolumeClaim](c.store.View(), key)
	claim = claim.DeepCopy()
	claim.Spec.VolumeName, claim.Status.Phase = "pv", corev1.ClaimBound
	statetest.Update(t, c.store, func(tx *state.Txn) { tx.Update(claim) })
	got, _ := c.plan(t, blogEdit{Edits: []string{
		"db_data: {}", "db_data: {x-mainstay: {class: fast}}",
		"spec: {", "spec: {storageClasses: {fast: local}, ",
	}})
	if !strings.Contains(got, "volumes.db_data.x-mainstay.class: the class of an existing volume cannot change") {
		t.Errorf("the plan is:\n%s", got)
	}
}

// A manifest may have the labels of a project, and fields that no key stands for.
func TestPlanShowsEveryFieldOfManifestWithComposeLabels(t *testing.T) {
	const policy = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, spec: {podSelector: {}}, " +
		"metadata: {name: open, namespace: my-blog, " +
		"labels: {compose.mainstay.dev/project: my_blog, compose.mainstay.dev/service: web}}}"
	got, _ := newBlogCluster(t).plan(t, blogEdit{Manifest: policy})
	if !strings.Contains(got, "NetworkPolicy open added") {
		t.Errorf("the plan is:\n%s", got)
	}
	repo := repository(t, shopFiles())
	rendered := strings.ReplaceAll(run(t, "render").out, redact.Hidden, "YQ==")
	commitFiles(t, repo, map[string]string{".mainstayignore": "shop\n", "shop.yaml": rendered})
	commitFiles(t, repo, map[string]string{"shop.yaml": strings.ReplaceAll(rendered, "Links: false", "Links: true")})
	if got := run(t, "diff", "HEAD~1", "HEAD", "--path", "."); !strings.Contains(got.out, "enableServiceLinks") {
		t.Errorf("%+v", got)
	}
}

func TestCommandsTakeComposeNamesOfVolumesAndProjects(t *testing.T) {
	files := func(pairs ...string) map[string]string {
		texts := map[string]string{}
		for name, data := range (blogEdit{Edits: pairs}).files() {
			texts[name] = string(data)
		}
		return texts
	}
	repo := repository(t, files())
	commitFiles(t, repo, files("db_data: {}", "db_data: {x-mainstay: {move: false}}", "blog.example", "www.example",
		"hunter2", "hunter3"))
	for command, want := range map[string]string{
		"blame my_blog/db_data":             "volumes.db_data.x-mainstay.move",
		"blame pvc/db_data -n my_blog":      "volumes.db_data.x-mainstay.move",
		"blame my_blog x-mainstay.node":     "blog/compose.yaml:2 x-mainstay.node",
		"history db_data":                   "x-mainstay.move set to false",
		"history web":                       `x-mainstay.host "blog.example.com" → "www.example.com"`,
		"history deploy/main_db -n my_blog": "environment.PASSWORD changes (hidden)",
	} {
		if got := run(t, strings.Fields(command+" --at HEAD --path .")...); !strings.Contains(words(got.out), want) {
			t.Errorf("%s: %+v", command, got)
		}
	}
	if namespace, claim, err := backup.ParseArg("my_blog/db_data"); namespace != "my-blog" || claim != "db-data" {
		t.Errorf("backup opens %s/%s: %v", namespace, claim, err)
	}
}
