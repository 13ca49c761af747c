package load_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// withFollowed returns a repository in which the service of the followed project shop has some keys from line 4 on.
func withFollowed(keys string) map[string]string {
	return map[string]string{
		"mainstay.yaml": `apiVersion: mainstay.dev/v1alpha1
kind: Cluster
metadata: {name: prod}
spec:
  follow: [shop]
  compose: [{files: [shop/compose.yaml], envFile: shop.env}]
`,
		"shop.env":          "PASSWORD=of-shop\n",
		"shop/compose.yaml": "services:\n  web:\n    image: web:1\n    " + keys + "\n",
		"shop/Dockerfile":   "FROM scratch\nCOPY . /\n",
		"bank/.env":         "PASSWORD=of-bank\n",
		"bank/Dockerfile":   "FROM scratch\n",
		"bank/compose.yaml": `services:
  db:
    image: db:1
    container_name: vault
    ports: ["81:80"]
    env_file: .env
    volumes: [data:/data]
    x-mainstay: {host: bank.example.com}
    labels: {traefik.enable: true, traefik.http.middlewares.key.headers.customrequestheaders.key: k}
volumes: {data: {}}
`,
		"account.yaml": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: account}\n",
	}
}

func TestFollowedRepositoryReachesOnlyItsOwnProject(t *testing.T) {
	const (
		outside = "outside the application's repository"
		reaches = "reaches only its own project"
		router  = "expose: [80]\n    labels: {traefik.enable: true, traefik.http.routers.web.rule: "
		guarded = router + "Host(`shop.example.com`), traefik.http.routers.web.middlewares: "
	)
	for _, tc := range [][2]string{
		{"env_file: ../bank/.env", outside},
		{"env_file: [{path: ../bank/.env, required: false}]", outside},
		{"label_file: ../bank/.env", outside},
		{"volumes: ['../bank:/bank:ro']", outside},
		{"extends: {file: ../bank/compose.yaml, service: db}", outside},
		{"\ninclude: [../bank/compose.yaml]", outside},
		{"\nx-mainstay: {env_file: [../bank/.env]}", outside},
		{"secrets: [s]\nsecrets: {s: {file: ../bank/.env}}", outside},
		{"\n  app: {build: {context: ., dockerfile: ../bank/Dockerfile}}", outside},
		{"build: ../bank", "crosses the boundary"},
		{"build: {context: .., dockerfile: shop/Dockerfile}", "crosses the boundary"},
		{"build: https://git.example.com/ops/cluster.git", "crosses the boundary"},
		{"volumes: [own:/d]\nvolumes: {own: {name: bank_data}}", "only its own volumes"},
		{"volumes: [own:/d]\nvolumes: {own: {name: bank_data, external: true}}", "only its own volumes"},
		{"volumes: [own:/d]\nvolumes: {own: {name: shop_d, external: true}}", reaches},
		{"volumes: [own:/d]\nvolumes: {own: {driver_opts: {type: none, o: bind, device: /etc}}}", reaches},
		{"\nnetworks: {default: {name: bank_default}}", "only its own networks"},
		{"network_mode: bridge", "only its own networks"},
		{"network_mode: host", "only its own networks"},
		{"network_mode: container:vault", "network_mode"},
		{"volumes_from: [container:vault]", "volumes_from"},
		{"container_name: vault", "bank uses this container name"},
		{"ports: ['81:80']", "bank uses this port"},
		{"x-mainstay: {host: BANK.example.com, port: 80}", "host"},
		{router + "Host(`BANK.example.com`) && Path(`/login`)}", "bank uses this host"},
		{router + "Path(`/login`)}", reaches},
		{router + "HostRegexp(`.+`)}", reaches},
		{guarded + "key}", reaches},
		{guarded + "own, traefik.http.middlewares.own.chain.middlewares: key}", reaches},
		{guarded + "own, traefik.http.middlewares.own.forwardauth.address: 'http://db.bank.svc'}", reaches},
		{"privileged: true", reaches},
		{"pid: host", reaches},
		{"devices: [/dev/sda]", reaches},
		{"volumes: ['/var/lib:/host']", reaches},
		{"volumes: ['./data:/data']\nx-mainstay: {directory: /var/lib}", reaches},
		{"\nx-mainstay: {adopt: true}", reaches},
	} {
		_, problems := loadtest.Load(t, withFollowed(tc[0]))
		isWanted := func(p string) bool { return strings.HasPrefix(p, "shop/") && strings.Contains(p, tc[1]) }
		if !slices.ContainsFunc(problems, isWanted) {
			t.Errorf("%s: got %q, want %q", tc[0], problems, tc[1])
		}
	}
}

func TestFollowedRepositoryCannotRankItselfAboveOthers(t *testing.T) {
	for keys, rank := range map[string]string{
		"oom_score_adj: -900":                            "-900",
		"cpu_shares: 4096":                               "4096",
		"deploy: {resources: {reservations: {cpus: 4}}}": "4096",
		"ulimits: {rtprio: 99, nofile: 2048}":            "rtprio",
		"ulimits: {nice: 40}":                            "nice",
		"container_name: bank-web-1":                     `"fixed":"bank-web-1"`,
	} {
		render := func(files map[string]string) (objects, notes string) {
			set, problems := loadtest.Load(t, files)
			if len(problems) > 0 {
				t.Fatalf("%s: %q", keys, problems)
			}
			for _, o := range set.Objects {
				if o.Object.GetNamespace() != "shop" {
					continue
				}
				objects += fmt.Sprint(o.Object.GetAnnotations())
				if d, ok := o.Object.(*appsv1.Deployment); ok {
					objects += fmt.Sprint(d.Spec.Template.Annotations)
				}
			}
			return objects, fmt.Sprint(set.Notes)
		}
		objects, notes := render(withFollowed(keys))
		if strings.Contains(objects, rank) || !strings.Contains(notes, "shop/compose.yaml") {
			t.Errorf("%s: got %s, and the notes %s", keys, objects, notes)
		}

		files := withFollowed(keys)
		files["override.yaml"] = "services:\n  web:\n    " + keys + "\n"
		files["mainstay.yaml"] = strings.Replace(files["mainstay.yaml"], "yaml]", "yaml, override.yaml]", 1)
		if objects, _ = render(files); !strings.Contains(objects, rank) {
			t.Errorf("%s in the cluster's repository: got %s", keys, objects)
		}
	}
}

func TestEngineDownloadsNothingUnknownForAFollowedRepository(t *testing.T) {
	const from = "FROM scratch AS base\n"
	for dockerfile, line := range map[string]int{ // 0 if it is accepted
		from + "ADD http://db.test/ /":                        2,
		from + `add ["Dockerfile", "https://db.test/", "/"]`:  2,
		from + "ADD $URL /":                                   2,
		from + `ADD h"ttp"://db.test/ /`:                      2,
		from + "ADD --checksum=$EMPTY http://db.test/ /":      2,
		from + "ONBUILD ADD http://db.test/ /\nFROM base":     2,
		"# syntax=other/frontend\n" + from:                    1,
		"# syntax=docker/dockerfile:1\n" + from:               0,
		from + "ADD --checksum=sha256:$SUM http://db.test/ /": 0,
		from + "ADD Dockerfile app-$VERSION.tar $HOME/":       0,
		from + "COPY $FILE /":                                 0,
		from + "ADD http://db.test/ /\nFROM scratch":          0,
	} {
		files := withFollowed("build: .")
		files["shop/Dockerfile"] = dockerfile
		files["own/Dockerfile"] = dockerfile
		files["own/compose.yaml"] = "services: {web: {build: .}}"
		_, problems := loadtest.Load(t, files)
		place := fmt.Sprintf("shop/Dockerfile:%d:", line)
		isRefused := len(problems) == 1 && strings.HasPrefix(problems[0], place)
		isAccepted := len(problems) == 0 && line == 0
		if !isRefused && !isAccepted {
			t.Errorf("%q: got %q, want line %d", dockerfile, problems, line)
		}
	}
}

func TestFollowedRepositoryDeclaresNothingButItsProject(t *testing.T) {
	files := withFollowed("env_file: .env\n    build: .\nname: bank\nconfigs: {unused: {file: ../account.yaml}}")
	files["shop/mainstay.yaml"] = strings.Replace(files["mainstay.yaml"], "prod", "taken", 1)
	files["shop/extra.yaml"] = strings.Replace(files["account.yaml"], "account", "taken", 1)
	files["shop/other/compose.yaml"] = "name: taken\nservices: {web: {image: web:1}}\n"
	files["bank/compose.yaml"] += "networks: {default: {name: shop_default, external: true}}\n"
	set, problems := loadtest.Load(t, files)
	var names []string
	for _, o := range set.Objects {
		names = append(names, o.Object.GetNamespace()+"/"+o.Object.GetName())
	}
	isComplete := slices.Contains(names, "default/account") && slices.Contains(names, "shop/web")
	if !isComplete || strings.Contains(fmt.Sprint(names), "taken") {
		t.Errorf("got %q and the problems %q", names, problems)
	}
}

func TestClustersProjectsCannotUseAFollowedRepository(t *testing.T) {
	for _, project := range []string{"include: [../shop/compose.yaml]", "services: {a: {build: ../shop}}"} {
		files := withFollowed("")
		files["bank/compose.yaml"] = project
		if _, problems := loadtest.Load(t, files); !strings.Contains(fmt.Sprint(problems), "spec.follow") {
			t.Errorf("%s: got %q", project, problems)
		}
	}
}

func TestP11LinkInFollowedRepositoryStaysInside(t *testing.T) {
	files := map[string][]byte{"shop/link": []byte("../bank/.env")}
	for name, text := range withFollowed("env_file: link") {
		files[name] = []byte(text)
	}
	tree := filetree.WithModes(files, filetree.Modes{Links: []string{"shop/link"}}, "", "")
	_, problems, err := new(load.Loader).Load(t.Context(), tree)
	if !strings.Contains(fmt.Sprint(problems), "outside") {
		t.Errorf("got %v, %v", problems, err)
	}
}

func TestP11FollowedRepositoryCannotDecryptAnothersSecret(t *testing.T) {
	key := loadtest.NewKey(t)
	ciphertext := loadtest.Encrypt(t, key, "bank/.env", ".*", "PASSWORD="+password+"\n")
	withPlaceholder, _ := encrypted.Read("bank/.env", []byte(ciphertext), encrypted.Env, new(yamltree.Problems))
	for _, stolen := range []string{ciphertext, string(withPlaceholder)} {
		for _, keys := range []string{"env_file: copy.env", "volumes: ['./copy.env:/env:ro']", "volumes: ['.:/a:ro']"} {
			files := withFollowed(keys + "\n    environment: {OWN: $PASSWORD}")
			files["shop.env"] = loadtest.Encrypt(t, key, "shop.env", ".*", files["shop.env"])
			files["bank/.env"], files["shop/copy.env"] = ciphertext, stolen
			for _, o := range resultOf(t)(serverLoader(key).LoadDecrypted(t.Context(), treeOf(files))).Objects {
				if o.Object.GetNamespace() == "shop" && hasPassword(fmt.Sprintf("%s", dataOf(o.Object))) {
					t.Errorf("%s: %s has the password", keys, o.Object.GetName())
				}
			}
		}
	}
}

func dataOf(obj object.Object) any {
	if secret, ok := obj.(*corev1.Secret); ok {
		return secret.Data
	}
	return obj
}
