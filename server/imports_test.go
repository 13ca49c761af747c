package server_test

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const module = "github.com/mainstay-cluster/mainstay/"

// layers lists the top-level folders from the top down, as the architecture page shows them. A folder imports only
// itself and the lines below its own.
var layers = [][]string{
	{"cmd", "examples", "hack", "test"},
	{"cli", "server"},
	{"apiserver"},
	{"forge"},
	{"gitsync"},
	{"plan"},
	{"sched"},
	{"controllers"},
	{"health", "manifest", "node", "verdict"},
	{"cluster"},
	{"state"},
	{"internal", "packaging"},
}

// prohibitions are the imports that the layers would allow, and that must not exist. Each covers the packages below it.
var prohibitions = []struct{ importer, imported, why string }{
	{"node", "state", "an agent knows only what servers send it"},
	{"node", "cluster", "an agent knows only what servers send it"},
	{"verdict", "state", "a verdict rests only on the facts that it is given"},
	{"plan", "manifest", "a plan works on objects, whatever they were loaded from"},
	{"manifest/source", "manifest/decode", "a source only yields documents"},
}

// onlyFor confines one of our packages to its users, and to the packages below them.
var onlyFor = map[string][]string{
	"node":          {"node", "server", "cmd", "cli/clitest", "test/servertest"},
	"state/raftlog": {"server", "cmd"},
}

// nodeCoreImports are the only packages below node that its core and its hooks import. Features attach by hooks.
const nodeCoreImports = "node/checkpoint node/events node/eviction node/files node/hook node/network/routing " +
	"node/runtime node/status"

const netlinkUsers = "node/network/podnet node/network/servicenat node/network/nft node/network/announce " +
	"node/network/wireguard node/network/ipv6ports node/network/firewall node/network/staleips internal/hostnet " +
	"node/network/ambassador"

// foreign confines a library to one package, so that replacing it is one package's change.
var foreign = map[string]string{
	"k8s.io/kubernetes/":                       "internal/object/kube",
	"k8s.io/kubernetes/pkg/registry/rbac":      "cluster/rbac",
	"k8s.io/kubernetes/plugin/pkg/auth":        "cluster/rbac",
	"k8s.io/kubernetes/pkg/kubelet/envvars":    "node",
	"k8s.io/kubernetes/pkg/util/parsers":       "internal/object/kube internal/object/cronspec",
	"k8s.io/kubernetes/pkg/probe":              "node",
	"k8s.io/kubernetes/pkg/credentialprovider": "node/registryauth",
	"github.com/docker/docker/client":          "node/docker/images node/docker/engine node/docker/logs",
	"github.com/hashicorp/raft":                "state/raftlog",
	"github.com/vishvananda/netlink":           netlinkUsers,
	"github.com/coreos/go-oidc":                "server/oidc",
	"golang.org/x/oauth2":                      "server/oidc",
	"github.com/google/cel-go":                 "internal/object/kube",
	"k8s.io/pod-security-admission/":           "manifest/policy",
	"github.com/hiddeco/sshsig":                "gitsync/verify gitsync/verify/verifytest",
	"github.com/ProtonMail/go-crypto":          "gitsync/verify",
	"github.com/miekg/dns":                     "node/network/dns controllers/certificate/dnsprovider test/e2e/witness",
	"github.com/go-acme/lego/":                 "controllers/certificate/dnsprovider",
	"github.com/aws/":                          "internal/restic controllers/certificate/dnsprovider",
	"github.com/pkg/sftp":                      "internal/restic",
	"golang.org/x/crypto/acme":                 "controllers/certificate/acme",
	"github.com/tg123/go-htpasswd":             "node/router",
	"github.com/Masterminds/sprig":             "manifest/gotemplate/render manifest/source/helm/engine",
	"github.com/moby/buildkit/":                "manifest/buildcontext node/buildkit",
	"github.com/sirupsen/logrus":               "manifest/source/compose/project",
	"helm.sh/helm/":                            "manifest/source/helm/engine",
	"sigs.k8s.io/kustomize/":                   "manifest/source/kustomize/library",
}

// usersOf returns the packages that may import a library. The longest entry that matches counts.
func usersOf(imported string) (users string, confined bool) {
	var longest string
	for library, by := range foreign {
		if strings.HasPrefix(imported, library) && len(library) > len(longest) {
			longest, users = library, by
		}
	}
	return users, longest != ""
}

type listed struct {
	ImportPath string
	Imports    []string
	GoFiles    []string
}

func isWithin(name, dir string) bool { return strings.HasPrefix(name+"/", dir+"/") }

func layerOf(name string) int {
	return slices.IndexFunc(layers, func(layer []string) bool {
		return slices.ContainsFunc(layer, func(dir string) bool { return isWithin(name, dir) })
	})
}

// whyNot says why one of our packages must not import another, or returns "".
func whyNot(importer, imported string) string {
	folder, _, _ := strings.Cut(importer, "/")
	switch {
	case layerOf(importer) < 0:
		return "its folder is in no layer"
	case !isWithin(imported, folder) && layerOf(imported) <= layerOf(importer):
		return "that is not in a lower layer"
	}
	isCore := importer == "node" || importer == "node/hook"
	if isCore && isWithin(imported, "node") && !slices.Contains(strings.Fields(nodeCoreImports), imported) {
		return "a feature attaches through node/hook"
	}
	if imported == "node" && folder == "node" && importer != "node/daemon" {
		return "a feature knows the core only through node/hook"
	}
	for _, p := range prohibitions {
		if isWithin(importer, p.importer) && isWithin(imported, p.imported) {
			return p.why
		}
	}
	for dir, users := range onlyFor {
		isUser := slices.ContainsFunc(users, func(user string) bool { return isWithin(importer, user) })
		if isWithin(imported, dir) && !isUser {
			return "that is only for " + strings.Join(users, ", ")
		}
	}
	return ""
}

func TestImportsPointDown(t *testing.T) {
	for _, p := range packages(t) {
		name := strings.TrimPrefix(p.ImportPath, module)
		for _, imported := range p.Imports {
			own, isOwn := strings.CutPrefix(imported, module)
			if why := whyNot(name, own); isOwn && why != "" {
				t.Errorf("%s must not import %s: %s", name, own, why)
			}
			if users, confined := usersOf(imported); confined && !slices.Contains(strings.Fields(users), name) {
				t.Errorf("%s imports %s, which only %s may", name, imported, users)
			}
		}
	}
}

func TestLayersRefuseUpwardImports(t *testing.T) {
	for importer, imported := range map[string]string{
		"controllers/job":       "plan",
		"internal/object":       "state/tables",
		"health":                "manifest/load",
		"manifest/source/plain": "manifest/decode",
		"gitsync":               "state/raftlog",
		"node":                  "node/compose",
		"node/images":           "node",
		"newfolder":             "internal/object",
	} {
		if whyNot(importer, imported) == "" {
			t.Errorf("%s may import %s", importer, imported)
		}
	}
}

func TestArchitecturePageShowsTheLayers(t *testing.T) {
	page, err := os.ReadFile("../docs/development/architecture.md")
	var want string
	for _, layer := range layers {
		want += strings.Join(layer, "  ") + "\n"
	}
	if err != nil || !strings.Contains(string(page), want) {
		t.Errorf("the page lacks these lines (%v):\n%s", err, want)
	}
}

// everyVersion explains what is wrong with packages that install a whole Kubernetes API group.
const everyVersion = "brings every version of its group: add the one version to object/kube's groups"

// heavy are packages that must not be linked. Each would make the binary larger by a fifth or more, and slow
// down its start and every test.
var heavy = map[string]string{
	"k8s.io/kubernetes/pkg/printers/internalversion": "brings every version of every group",
	"k8s.io/kubernetes/pkg/apis/apps/install":        everyVersion,
	"k8s.io/kubernetes/pkg/apis/core/install":        everyVersion,
	"k8s.io/kubernetes/pkg/apis/batch/install":       everyVersion,
	"k8s.io/kubernetes/pkg/apis/networking/install":  everyVersion,
}

// linkedPackages returns the module of each package in the binary for Linux. That of the standard library is "".
func linkedPackages(t *testing.T) map[string]string {
	t.Helper()
	const format = "{{.ImportPath}} {{with .Module}}{{.Path}}{{end}}"
	list := exec.Command("go", "list", "-deps", "-f", format, module+"cmd/mainstay")
	list.Env = append(list.Environ(), "GOOS=linux", "GOARCH=amd64", "CGO_ENABLED=0")
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	modules := map[string]string{}
	for line := range strings.Lines(string(out)) {
		name, module, _ := strings.Cut(strings.TrimSpace(line), " ")
		modules[name] = module
	}
	if modules[module+"server"] == "" {
		t.Fatalf("go list names %d packages and not the server", len(modules))
	}
	return modules
}

func TestBinaryLinksNoHeavyPackages(t *testing.T) {
	for p := range linkedPackages(t) {
		if why := heavy[p]; why != "" {
			t.Errorf("%s is linked, which %s", p, why)
		}
	}
}

func TestBinaryLinksListedModules(t *testing.T) {
	const listPath = "../cmd/mainstay/modules.txt"
	counts := map[string]int{}
	for _, m := range linkedPackages(t) {
		if m != "" && m+"/" != module {
			counts[m]++
		}
	}
	got := "# The modules in the binary, and how many of their packages it links. `make docs` writes this file.\n"
	for _, m := range slices.Sorted(maps.Keys(counts)) {
		got += fmt.Sprintln(m, counts[m])
	}
	if flag.Lookup("update").Value.String() == "true" {
		if err := os.WriteFile(listPath, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(listPath)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("the binary links other code: check its size, then run `make docs` (-listed +linked):\n%s", diff)
	}
}

// `go install` refuses a module that replaces or excludes another.
func TestModuleHasNoReplaceOrExclude(t *testing.T) {
	out, err := exec.Command("go", "mod", "edit", "-json").Output()
	if err != nil {
		t.Fatalf("go mod edit: %v", err)
	}
	var file struct{ Require, Replace, Exclude []any }
	if err := json.Unmarshal(out, &file); err != nil || len(file.Require) == 0 {
		t.Fatalf("%v: %s", err, out)
	}
	if len(file.Replace) > 0 || len(file.Exclude) > 0 {
		t.Errorf("go.mod replaces %v and excludes %v", file.Replace, file.Exclude)
	}
}

func packages(t *testing.T) []listed {
	t.Helper()
	out, err := exec.Command("go", "list", "-json=ImportPath,Imports,GoFiles", module+"...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var all []listed
	for d := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p listed
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		if len(p.GoFiles) > 0 {
			all = append(all, p)
		}
	}
	if len(all) < 10 {
		t.Fatalf("go list found only %d packages", len(all))
	}
	return all
}
