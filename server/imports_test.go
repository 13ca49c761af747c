package server_test

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/mainstay-cluster/mainstay/"

// allowed lists which of Mainstay's packages each package may import directly; "*" is all of them. It follows
// docs/architecture.md: data flows one way, siblings never import each other, and nothing calls back up.
var allowed = map[string]string{
	"durable":                "",
	"socket":                 "",
	"object":                 "",
	"object/kube":            "object",
	"ingress":                "",
	"ingress/rules":          "ingress object",
	"ingress/gateway":        "ingress object",
	"state":                  "object",
	"state/tables":           "object ingress/gateway ingress/rules state",
	"state/event":            "object state",
	"state/volumes":          "object state state/tables",
	"state/roles":            "object state",
	"state/admit":            "object state state/tables state/volumes",
	"state/hosts":            "ingress ingress/gateway ingress/rules object state state/tables",
	"state/raftlog":          "state durable",
	"state/statetest":        "object state state/tables",
	"plan":                   "object state state/admit state/tables state/volumes",
	"plan/plantest":          "object object/kube plan",
	"gitsync/load/child":     "",
	"gitsync/load/kustomize": "gitsync/load/child",
	"gitsync/load": "ingress ingress/gateway ingress/rules object object/kube gitsync/load/kustomize " +
		"gitsync/load/child state/admit state/roles",
	"gitsync/merge":  "",
	"gitsync/origin": "object state",
	"gitsync": "object object/kube plan state state/tables state/volumes gitsync/load " +
		"gitsync/origin",
	"forge":                  "forge/rest",
	"forge/rest":             "",
	"forge/announce":         "forge forge/rest object state state/tables state/event",
	"forge/forgetest":        "forge forge/rest",
	"controllers/engine":     "object state",
	"controllers/podcontrol": "object state state/admit state/tables controllers/engine",
	"controllers/autoscaler": "node/usage object state state/event state/tables controllers/podcontrol",
	"controllers/*": "ingress/gateway object object/kube state state/tables state/event state/hosts state/volumes " +
		"state/admit state/roles controllers/engine controllers/podcontrol",
	"sched": "object state state/tables state/event state/volumes controllers/podcontrol",
	"simulate": "object plan state state/tables state/volumes controllers/engine " +
		"controllers/podcontrol sched",
	"review":                   "forge gitsync gitsync/load gitsync/merge object plan simulate state state/tables",
	"node/link":                "ingress node/link/calls node/usage",
	"node/link/calls":          "",
	"node/link/linktest":       "node/link",
	"node/usage":               "",
	"node/runtime":             "node/usage",
	"node/runtime/runtimetest": "object node/runtime node/usage",
	"node/eviction":            "object node/runtime",
	"node/ping":                "",
	"node/podnet":              "",
	"node/firewall":            "object node/link",
	"node/nft":                 "",
	"node/sockets":             "",
	"node/loopback":            "node/link",
	"node/announce":            "object node/link",
	"node/proxy":               "object node/link node/nft node/sockets",
	"node/dns":                 "object node/link",
	"node/policy":              "node/link node/nft",
	"node/logins":              "",
	"node/docker":              "object durable node/runtime node/podnet node/logins node/storage node/usage",
	"node/files":               "ingress object node/link node/runtime",
	"node/router":              "ingress durable socket",
	"node/router/feed":         "ingress node/link node/router node/runtime",
	"node/routing":             "object node/link durable",
	"node/session":             "durable node/link node/runtime",
	"node/storage":             "durable",
	"node": "ingress object node/runtime node/link node/routing node/files node/usage durable " +
		"node/eviction node/session",
	"api/overview":        "object plan",
	"api/webpage":         "",
	"api/audit":           "",
	"api/rbac":            "state state/roles",
	"api/accounts":        "object state",
	"api/netpolicy":       "object state node/link",
	"api/netpolicy/suite": "",
	"cli":                 "ingress object object/kube plan gitsync/load",
	"server/pki":          "durable",
	"server/datadir":      "durable",
	"server/memory":       "",
	"server/join":         "object state state/tables node/link server/pki",
	"server/backup":       "object state state/tables",
	"server/serve":        "node/link/calls server/pki state/raftlog",
	"server/kubeconfig":   "durable object server/pki state state/tables",
	"server/entry":        "gitsync node/link server/datadir server/join server/pki state state/raftlog",
	"server/peers":        "api object server/pki state state/raftlog",
	"server/trust":        "object server/join server/peers server/pki state state/raftlog",
	"server/members":      "object server/peers server/trust state state/raftlog state/tables",
	"server/heartbeats":   "controllers/nodelife server/peers state",
	"server/certificates": "object state state/hosts state/tables",
	"server/duties":       "*",
	"server/dryrun":       "api gitsync gitsync/load object plan state",
	"server/githost": "gitsync gitsync/origin object plan review server/join state " +
		"state/tables",
	"server/users": "api object state state/tables",
	"server/oidc":  "api server/users",
	"server/admin": "durable server/backup server/join server/kubeconfig server/members server/peers server/trust " +
		"server/users socket",
	"api": "ingress ingress/gateway ingress/rules object object/kube state state/hosts state/tables state/volumes " +
		"api/overview api/webpage " +
		"node/link node/usage api/netpolicy api/accounts api/audit api/rbac state/admit state/roles",
	"server/recovery": "durable gitsync/origin object server/backup server/datadir server/members server/peers " +
		"server/pki server/trust state state/event state/raftlog state/tables state/volumes",
	"server/agent": "durable ingress node node/announce node/dns node/docker node/firewall node/link node/loopback " +
		"node/ping node/podnet node/policy node/proxy node/router/feed node/routing node/runtime node/sockets " +
		"node/eviction node/session server/datadir server/join server/memory server/pki server/serve",
	"server": "*",
	"cmd/mainstay": "cli gitsync/load node/router object server server/admin server/agent server/backup " +
		"server/githost server/join server/kubeconfig server/members server/recovery server/trust node/eviction " +
		"server/oidc server/users gitsync/load/child",
	"testhost":          "",
	"examples/hello":    "",
	"packaging/man":     "",
	"hack/mutate":       "",
	"e2e/authority":     "",
	"e2e/chaos":         "e2e/chaos/history node/link node/link/linktest server/pki testhost",
	"e2e/chaos/history": "",
	"e2e/fleetload":     "node/link node/link/linktest server/pki",
	"e2e/get":           "",
	"e2e/probe":         "",
}

// foreign confines a library to one package, so that replacing it is one package's change.
var foreign = map[string]string{
	"k8s.io/kubernetes/":                       "object/kube",
	"k8s.io/kubernetes/pkg/registry/rbac":      "api/rbac",
	"k8s.io/kubernetes/plugin/pkg/auth":        "api/rbac",
	"k8s.io/kubernetes/pkg/probe":              "node",
	"k8s.io/kubernetes/pkg/credentialprovider": "node/logins",
	"github.com/docker/docker/client":          "node/docker",
	"github.com/hashicorp/raft":                "state/raftlog",
	"github.com/vishvananda/netlink":           "node/podnet node/proxy node/nft node/announce",
	"github.com/coreos/go-oidc":                "server/oidc",
	"github.com/google/cel-go":                 "object/kube",
	"github.com/miekg/dns":                     "node/dns",
	"golang.org/x/crypto/acme":                 "server/certificates",
	"github.com/tg123/go-htpasswd":             "node/router",
	"sigs.k8s.io/kustomize/":                   "gitsync/load/kustomize",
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

func TestImportsPointDown(t *testing.T) {
	for _, p := range packages(t) {
		name := strings.TrimPrefix(p.ImportPath, module)
		rule, known := allowed[name]
		if !known && strings.HasPrefix(name, "controllers/") {
			rule, known = allowed["controllers/*"], true
		}
		if !known {
			t.Errorf("package %s is not in the table: say what it may import", name)
			continue
		}
		for _, imported := range p.Imports {
			own, isOwn := strings.CutPrefix(imported, module)
			if isOwn && rule != "*" && !slices.Contains(strings.Fields(rule), own) {
				t.Errorf("%s imports %s, which it may not", name, own)
			}
			if users, confined := usersOf(imported); confined && !slices.Contains(strings.Fields(users), name) {
				t.Errorf("%s imports %s, which only %s may", name, imported, users)
			}
		}
	}
}

// everyVersion is wrong with packages that install a group of Kubernetes' kinds.
const everyVersion = "brings every version of its group: add the one version to object/kube's groups"

// heavy are packages that must not be linked. Each would make the program larger by a fifth or more, and the program's
// pages are most of its memory.
var heavy = map[string]string{
	"golang.org/x/net/trace":                         "runs templates, so that the linker keeps every exported method",
	"k8s.io/client-go/kubernetes":                    "is a client for every kind of Kubernetes",
	"k8s.io/kubernetes/pkg/printers/internalversion": "brings every version of every group",
	"k8s.io/kubernetes/pkg/apis/apps/install":        everyVersion,
	"k8s.io/kubernetes/pkg/apis/core/install":        everyVersion,
	"k8s.io/kubernetes/pkg/apis/batch/install":       everyVersion,
	"k8s.io/kubernetes/pkg/apis/networking/install":  everyVersion,
}

func TestTheProgramStaysSmall(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", module+"cmd/mainstay").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	linked := strings.Fields(string(out))
	if !slices.Contains(linked, module+"server") {
		t.Fatalf("go list names %d packages and not the server", len(linked))
	}
	for _, p := range linked {
		if why := heavy[p]; why != "" {
			t.Errorf("%s is linked, which %s", p, why)
		}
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
