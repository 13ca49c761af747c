package cli

import (
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
)

func TestFollowAddsAnApplicationByItsAddress(t *testing.T) {
	initIn(t, map[string]string{"compose.yaml": "name: own\nservices: {db: {image: db:1}}\n"})
	apps := t.TempDir()
	clitest.Shell(t, "cd "+apps+`
		git init -qb main shop; git init -qb main chat
		printf 'FROM scratch\nCOPY . /\nEXPOSE 3000\n' | tee shop/Dockerfile >chat/Dockerfile
		echo 'services: {web: {build: ., volumes: [".:/app"]}}' >shop/compose.yaml
		echo 'services: {web: {build: ., env_file: .env}}' >shop/docker-compose.prod.yml
		echo API_KEY= >shop/.env.example
		for app in shop chat; do
			git -C $app add .
			git -C $app -c user.name=Ada -c user.email=ada@example.com commit -qm first
		done
		git -C shop branch staging`)
	for _, tc := range [][2]string{
		{"shop", "mainstay secret edit shop.sops.env"},
		{"shop", "shop/docker-compose.prod.yml"},
		{"shop --branch staging", "another NAME"},
		{"shop staging --branch staging", "staging.sops.env"},
		{"chat", "Push that file first"},
	} {
		got := run(t, strings.Fields("follow "+apps+"/"+tc[0])...)
		wantParts(t, got.out+got.err, tc[1])
	}
	wantParts(t, editSecret(t, "shop.sops.env", "s/=$/=hunter2/"), "API_KEY=ENC[")
	got := run(t, "render")
	wantParts(t, got.out+got.err, "namespace: shop", "namespace: staging", "namespace: chat")

	clitest.Shell(t, `printf 'name: other\nservices: {web: {build: .}}\n' >chat/compose.yaml`)
	wantParts(t, run(t, "init").out, "chat/web")

	clitest.Shell(t, `cp shop.sops.env chat/copy.env
		echo 'services: {web: {build: ., env_file: copy.env}}' >chat/compose.yaml`)
	wantParts(t, run(t, "lint").out, "chat/copy.env:1:1", "is not decrypted") // P11
}

// followShop changes to a cluster's clone, in which the followed submodule shop is checked out.
func followShop(t *testing.T) (app string) {
	clitest.NewClone(t)
	initIn(t, map[string]string{"compose.yaml": "name: own\nservices: {db: {image: db:1}}\n"})
	app = filepath.Join(t.TempDir(), "shop")
	clitest.Shell(t, "git init -qb main "+app+"; cd "+app+`
		echo 'services: {web: {image: web:1}}' >compose.yaml
		git add .; git -c user.name=Ada -c user.email=ada@example.com commit -qm first`)
	if got := run(t, "follow", app); got.code != 0 {
		t.Fatalf("follow: %+v", got)
	}
	return app
}

func TestEditsInTheClustersCloneLeaveFollowedFilesAlone(t *testing.T) {
	followShop(t)
	for _, tc := range [][2]string{
		{"restart shop/web", "git add mainstay.yaml &&"},
		{"restart own/db", "git add compose.yaml &&"},
		{"abandon n2", "Abandon node n2"},
		{"set image web=web:2", "in a clone of the followed repository shop"},
		{"update shop", "in a clone of the followed repository shop"},
	} {
		wantParts(t, run(t, strings.Fields(tc[0])...).err, tc[1])
	}
	clitest.Shell(t, "git -C shop diff --exit-code")
}

func TestUnsetVariableOfAFollowedProjectBelongsToTheCluster(t *testing.T) {
	followShop(t)
	clitest.Shell(t, `echo 'services: {web: {image: web:1, environment: {A: "${A:?}"}}}' >shop/compose.yaml`)
	wantParts(t, run(t, "lint").out, "spec.compose in the cluster's mainstay.yaml")
}

func TestP11GitCredentialsGoOnlyToTheHostOfTheClone(t *testing.T) {
	git, _ := exec.LookPath("git")
	env := []string{"GIT_PROJECT_ROOT=" + filepath.Dir(followShop(t)), "GIT_HTTP_EXPORT_ALL=1"}
	backend := &cgi.Handler{Path: git, Args: []string{"http-backend"}, Env: env}
	private := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "hunter2" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		backend.ServeHTTP(w, r)
	})
	own, other := httptest.NewServer(private), httptest.NewServer(private)
	defer own.Close()
	defer other.Close()
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	clitest.Shell(t, "git remote add origin "+own.URL+`/prod
		git config credential.helper '!f() { echo username=ada; echo password=hunter2; }; f'
		rm -rf shop; mkdir shop`)
	for host, want := range map[string]string{own.URL: "namespace: shop", other.URL: "access to shop is denied"} {
		clitest.Shell(t, "git config -f .gitmodules submodule.shop.url "+host+"/shop")
		got := run(t, "render")
		wantParts(t, got.out+got.err, want)
	}
}
