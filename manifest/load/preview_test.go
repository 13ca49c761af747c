package load_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/preview"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// loadPreview returns the objects or the problems of a pull request that gives the service web some keys.
func loadPreview(t *testing.T, keys string) string {
	t.Helper()
	return loadPreviewWith(t, keys, "PASSWORD=of-previews\nPREVIEW_PASSWORD=sesame\n", source.Preview{})
}

func loadPreviewWith(t *testing.T, keys, variables string, settings source.Preview) (text string) {
	t.Helper()
	key := loadtest.NewKey(t)
	branch := map[string]string{"preview.env": loadtest.Encrypt(t, key, "preview.env", ".*", variables)}
	pull := map[string]string{
		"compose.yaml":  "name: shop\nservices:\n  web:\n    image: web:1\n    " + keys + "\n",
		"Dockerfile":    "FROM scratch\nCOPY . /\n",
		".env":          "PASSWORD=of-production\n",
		"preview.env":   "PASSWORD=of-production\nPREVIEW_PASSWORD=\n",
		"prod.env":      loadtest.Encrypt(t, key, "prod.env", ".*", "PASSWORD=of-production\n"),
		"manifest.yaml": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: of-production}\n",
	}
	cluster := &object.ClusterSpec{Previews: object.PreviewsSpecs{{Project: "shop", EnvFile: "preview.env"}}}
	template, err := preview.ReadTemplate(t.Context(), treeOf(branch), cluster, cluster.Previews[0], "compose.yaml", "")
	if err != nil {
		t.Fatal(err)
	}
	settings.Host, settings.Instance = "shop-pr-7.example.org", "a"
	settings.HTTPS, cluster.Previews[0].DataFrom = true, settings.DataFrom
	settings.PreviewsSpec = cluster.Previews[0].WithDefaults()
	set, problems, err := template.Load(t.Context(), serverLoader(key), "shop-pr-7", treeOf(pull), settings)
	if err != nil || len(problems) > 0 {
		return fmt.Sprint("refused: ", problems, err)
	}
	for _, o := range set.Objects {
		declared, _ := json.Marshal(o.Object)
		text += string(declared) + "\n"
		if secret, ok := o.Object.(*corev1.Secret); ok {
			text += fmt.Sprintf("%s\n", secret.Data)
		}
	}
	return text
}

func TestP11PreviewSharesNothingWithProduction(t *testing.T) {
	const (
		router = "expose: [80]\n    labels: {traefik.enable: true, traefik.http.routers.web.rule: "
		host   = "Host(`shop-pr-7.example.org`)"
		site   = "x-mainstay: {host: [www.shop.com, shop.com], port: 80}"
	)
	image := object.BuiltImage("shop", strings.Repeat("a", object.BuildHashLength))
	for _, tc := range []struct{ keys, want, unwanted string }{
		{site, "Host(`shop-pr-7-www.example.org`) || " + host, "shop.com"},
		{site, `"tls":{}`, "secretName"},
		{site, `"middlewares":[{"name":"preview.noindex"},{"name":"preview.password"}]`, ""},
		{site + "\nx-mainstay: {env_file: [preview.env]}", "password:sesame", ""},
		{router + "'Host(`Shop.com`) || PathPrefix(`/pay`)'}", `"match":"` + host + ` \u0026\u0026 (`, "hop.com"},
		{router + "'HostRegexp(`.+`)'}", `"match":"` + host, ""},
		{"x-mainstay: {host: '${UNSET:-}', port: 80}", host, ""},
		{"ports: ['80:8000']", host, "hostPort"},
		{"ports: ['127.0.0.1:81:80']", `"containerPort":80`, "Host("},
		{"command: [serve, $PREVIEW_URL]", `["serve","https://shop-pr-7.example.org"]`, ""},
		{"environment: {A: $PASSWORD}", "A:of-previews", ""},
		{"env_file: [.env, prod.env, preview.env]", "PASSWORD:of-previews", ""},
		{"secrets: [password]\nsecrets: {password: {file: prod.env}}", "of-previews", ""},
		{"secrets: [key]\nsecrets: {key: {file: .env}}", "set KEY in the previews' envFile", ""},
		{"volumes: ['./prod.env:/env:ro']", "is not decrypted for a preview", ""},
		{"volumes: [d:/d]\nvolumes: {d: {name: shop_data, external: true}}", `"storage":"2Gi"`, "shop_data"},
		{"volumes: [d:/d]\nvolumes: {d: {driver_opts: {o: bind, device: /srv}}}", `"storage":"2Gi"`, "/srv"},
		{"\nnetworks: {default: {name: shop_default, external: true}}", `"Egress"`, "shop_default"},
		{"\nx-mainstay: {adopt: true, node: n1}", `"Egress"`, "adopt"},
		{"container_name: shop-web-1", "shop-pr-7-web-", "fixed"},
		{"pull_policy: always", `"imagePullPolicy":"IfNotPresent"`, ""},
		{"build: {context: ., pull: true}", `"secretsDigest"`, `"pull":true`},
		{`build: {dockerfile_inline: "FROM a\nADD http://db.test/ /"}`, "may download from other projects", ""},
		{"deploy: {replicas: 50}", `"replicas":1,`, ""},
		{"mem_limit: 64g\n    oom_score_adj: -1000", `"memory":"2Gi"`, "-1000"},
		{"network_mode: shop_default", "refused", ""},
		{"network_mode: host", "unreviewed code", ""},
		{"privileged: true", "unreviewed code", ""},
		{"volumes: ['/var/run/docker.sock:/s']", "unreviewed code", ""},
		{"\n  copy: {image: '" + image + "'}", "refused", ""},
	} {
		got := loadPreview(t, tc.keys)
		hasLeak := strings.Contains(got, "of-production") || tc.unwanted != "" && strings.Contains(got, tc.unwanted)
		if hasLeak || !strings.Contains(got, tc.want) {
			t.Errorf("%s: want %s without %q, got:\n%s", tc.keys, tc.want, tc.unwanted, got)
		}
	}
}

func TestP11PreviewWithDataNeedsAPassword(t *testing.T) {
	const keys = "x-mainstay: {host: shop.com, port: 80}\n    volumes: [d:/d]\nvolumes: {d: {}}"
	withData := source.Preview{PreviewsSpec: object.PreviewsSpec{DataFrom: "staging"}}
	keepsData := source.Preview{Restored: map[string]string{"d": "staging"}}
	for name, tc := range map[string]struct {
		variables string
		settings  source.Preview
		want      string
	}{
		"no password":         {"A=b\n", withData, "set PREVIEW_PASSWORD"},
		"dataFrom is removed": {"A=b\n", keepsData, "set PREVIEW_PASSWORD"},
		"a password":          {"PREVIEW_PASSWORD=sesame\n", withData, `"preview.password"`},
		"public on purpose":   {"A=b\nPREVIEW_PASSWORD=\n", withData, "Host("},
		"no data":             {"A=b\n", source.Preview{}, "Host("},
	} {
		if got := loadPreviewWith(t, keys, tc.variables, tc.settings); !strings.Contains(got, tc.want) {
			t.Errorf("%s: want %s, got:\n%s", name, tc.want, got)
		}
	}
}

func withPreviews(settings string) map[string]string {
	files := withFollowed("")
	files["mainstay.yaml"] += "  previews: {project: shop, domain: example.org" + settings + "}\n"
	return files
}

func TestP11NotesOnThePreviewsEnvFile(t *testing.T) {
	const withData = ", dataFrom: bank}\n  backups: {repository: /mnt/nas"
	const waits, isReadable = "previews wait until", "preview.env:2:1: note: PREVIEW_PASSWORD looks like a password"
	clusterKey, err := clusterkey.Generate(loadtest.NewKey(t).Recipients())
	if err != nil {
		t.Fatal(err)
	}
	sealed := func(regex string) string {
		return loadtest.Encrypt(t, loadtest.NewKey(t), "preview.env", regex, "A=b\nPREVIEW_PASSWORD=sesame\n")
	}
	for _, tc := range []struct{ settings, variables, want string }{
		{withData, "", waits},
		{", envFile: preview.env" + withData, "A=b\n", waits},
		{", envFile: preview.env" + withData, sealed(""), ""},
		{", envFile: preview.env", "A=b\n", ""},
		{", envFile: preview.env", sealed("^A$"), isReadable},
	} {
		files := withPreviews(tc.settings)
		files["preview.env"] = tc.variables
		files[clusterkey.Path] = string(clusterKey)
		set, problems := loadtest.Load(t, files)
		var notes string
		for _, n := range set.Notes {
			notes += fmt.Sprintf("%s:%d:%d: note: %s\n", n.Path, n.Line, n.Column, n.Message)
		}
		for _, text := range []string{waits, isReadable} {
			if problems != nil || strings.Contains(notes, text) != (text == tc.want) {
				t.Errorf("%s: want %q in the notes:\n%s%q", tc.settings, tc.want, notes, problems)
			}
		}
	}
}

func TestCommitCannotTakeWhatPreviewsNeed(t *testing.T) {
	const copied = "{apiVersion: v1, kind: Secret, metadata: {name: a, labels: {mainstay.dev/preview: a}}}"
	const service = "services: {a: {image: a:1, expose: [80], "
	for _, tc := range []struct{ settings, file, text, want string }{
		{", envFile: ./shop.env", "README", "", "a file of their own"},
		{", dataFrom: bank", "README", "", "needs spec.backups"},
		{"", "shop-pr-1/compose.yaml", service + "}}", "reserved for previews"},
		{"", "a/compose.yaml", service + "x-mainstay: {host: shop-pr-1.example.org}}}", "reserved for previews"},
		{"", "bank/compose.yaml", service + "ports: ['80:80']}}", "cannot serve previews"},
		{"", "a.yaml", copied, "marks the objects of previews"},
	} {
		files := withPreviews(tc.settings)
		files[tc.file] = tc.text
		if _, problems := loadtest.Load(t, files); !strings.Contains(fmt.Sprint(problems), tc.want) {
			t.Errorf("%v: got %q", tc, problems)
		}
	}
}

func TestPreviewsShareOneWildcardCertificate(t *testing.T) {
	files := withPreviews("")
	files["mainstay.yaml"] += "  namespaces: [cert-manager]\n"
	files["issuer.yaml"] = `apiVersion: cert-manager.io/v1
kind: ClusterIssuer
metadata: {name: ca}
spec:
  acme:
    server: https://ca.example.com/directory
    privateKeySecretRef: {name: account}
    solvers: [{dns01: {rfc2136: {nameserver: "ns.example.com:53"}}}]
`
	set, problems := loadtest.Load(t, files)
	isWildcard := func(o load.Object) bool {
		c, ok := o.Object.(*certapi.ManagedCertificate)
		return ok && c.Spec.SecretName == object.PreviewCertificate && c.Hosts()[0] == "*.example.org"
	}
	if !slices.ContainsFunc(set.Objects, isWildcard) {
		t.Errorf("there is no certificate: %q, %v", problems, set.Notes)
	}
}
