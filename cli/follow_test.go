package cli

import (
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

	clitest.Shell(t, `cp shop.sops.env chat/copy.env
		echo 'services: {web: {build: ., env_file: copy.env}}' >chat/compose.yaml`)
	wantParts(t, run(t, "lint").out, "chat/copy.env:1:1", "is not decrypted") // P11
}
