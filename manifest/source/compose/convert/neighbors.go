package convert

import (
	"cmp"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/lists"
)

// Exports is what a project offers the other projects of a tree, and what it asks of them. Under Compose, one Traefik
// serves them all.
type Exports struct {
	namespace       string
	hosts           map[string]string // the services that other projects reach, by host name
	fileMiddlewares []string          // those of its Traefik's file provider
	traefik         *TraefikDefaults  // nil unless it has Traefik

	authServers     []authServer // those that its middlewares name, and that it does not have
	usedMiddlewares []string     // the NAME of each NAME@file
	needsTraefik    bool         // the meaning of a label depends on Traefik's configuration

	unsupported      map[string]Unsupported // the middlewares of its labels that are skipped, by name
	labelMiddlewares []string               // those that it uses: NAME for its own, or else NAME@docker

	volumes         map[dockerVolumeID]string // the claims of its own named volumes
	externalVolumes []dockerVolumeID
}

// authServer is the address of a service for forward authentication.
type authServer struct {
	host string
	port int32
}

// Imports is what a project needs to know about the others. It is part of the cache key, as JSON.
type Imports struct {
	AuthServers map[string][]Peer  `json:",omitempty"` // the services that have a host name
	AuthPorts   map[string][]int32 `json:",omitempty"` // the ports of its own services that other projects use
	// FileMiddlewares has the namespace for each NAME@file that it uses, unless no project provides it.
	FileMiddlewares map[string]string `json:",omitempty"`
	Provided        []string          `json:",omitempty"` // its own file middlewares that are used
	Traefik         *TraefikDefaults  `json:",omitempty"`
	// Unsupported has the middlewares of labels that it uses, and that are skipped.
	Unsupported map[string]Unsupported `json:",omitempty"`

	Lenders map[string]string `json:",omitempty"` // the claim of another project, by the name of an external volume
	Lent    []string          `json:",omitempty"` // its own Docker volumes that other projects use
}

// Unsupported is the label because of which a middleware is skipped.
type Unsupported struct {
	Path    string
	Line    int
	Message string
}

// Peer is a service of a project.
type Peer struct{ Namespace, Service string }

// neighbors is an index of the Exports of all projects.
type neighbors struct {
	hosts     map[string][]Peer
	providers map[string][]string // namespaces, by the name of a file middleware
	traefiks  []*TraefikDefaults
	imports   map[string]*Imports // by namespace

	unsupported map[string]Unsupported // by NAME@docker
}

// Connect returns the Imports of each project. declared has each NAME@file that a manifest stands for. These take
// precedence over Traefik's files.
func Connect(all []Exports, declared []string) []Imports {
	isDeclared := func(name string) bool { return slices.Contains(declared, name) }
	n := neighbors{hosts: map[string][]Peer{}, providers: map[string][]string{}, imports: map[string]*Imports{}}
	imports := make([]Imports, len(all))
	for i, e := range all {
		n.imports[e.namespace] = &imports[i]
		for host, service := range e.hosts {
			n.hosts[host] = append(n.hosts[host], Peer{e.namespace, service})
		}
		for _, name := range slices.DeleteFunc(slices.Clone(e.fileMiddlewares), isDeclared) {
			n.providers[name] = append(n.providers[name], e.namespace)
		}
		for name, label := range e.unsupported {
			n.unsupported = withEntry(n.unsupported, name+traefik.DockerProvider, label)
		}
		if e.traefik != nil {
			n.traefiks = append(n.traefiks, e.traefik)
		}
	}
	for i, e := range all {
		n.connectAuthServers(e, &imports[i])
		n.connectMiddlewares(e, &imports[i])
		if len(n.traefiks) == 1 && (e.needsTraefik || n.traefiks[0].Binding != nil) {
			imports[i].Traefik = n.traefiks[0]
		}
	}
	connectVolumes(all, imports)
	return imports
}

func (n neighbors) connectAuthServers(e Exports, into *Imports) {
	for _, server := range e.authServers {
		peers := n.hosts[server.host]
		if len(peers) > 0 {
			into.AuthServers = withEntry(into.AuthServers, server.host, peers)
		}
		if len(peers) == 1 {
			other, service := n.imports[peers[0].Namespace], peers[0].Service
			ports := lists.AppendNew(other.AuthPorts[service], server.port)
			other.AuthPorts = withEntry(other.AuthPorts, service, ports)
		}
	}
}

func (n neighbors) connectMiddlewares(e Exports, into *Imports) {
	for _, name := range e.labelMiddlewares {
		label := cmp.Or(e.unsupported[name], n.unsupported[name])
		if label != (Unsupported{}) {
			into.Unsupported = withEntry(into.Unsupported, name, label)
		}
	}
	for _, name := range e.usedMiddlewares {
		providers := n.providers[name]
		if slices.Contains(providers, e.namespace) {
			providers = []string{e.namespace}
		}
		if len(providers) == 1 {
			into.FileMiddlewares = withEntry(into.FileMiddlewares, name, providers[0])
			other := n.imports[providers[0]]
			other.Provided = lists.AppendNew(other.Provided, name)
		}
	}
}
