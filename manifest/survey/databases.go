package survey

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// addMissingDatabases blocks what needs a database that only an operator would create.
func (s *Surveyor) addMissingDatabases() {
	for _, o := range s.Omitted {
		s.addMissingDatabase(o.ID, o.Application)
	}
	for _, d := range s.Objects {
		s.addMissingDatabase(d.Header().ID, d.Application)
	}
}

func (s *Surveyor) addMissingDatabase(db source.ID, declaredBy *source.Application) {
	names := skip.DatabaseNames(db)
	isReplaced := func(name string) bool {
		return s.Exists[decode.Identity{Kind: "Service", Namespace: db.Namespace, Name: name}]
	}
	if len(names) == 0 || slices.ContainsFunc(names, isReplaced) {
		return
	}
	for _, name := range names {
		s.DatabaseSecrets = append(s.DatabaseSecrets, db.Namespace+"/"+name)
	}
	clients := s.Clients(db.Namespace, names)
	if len(clients) == 0 && declaredBy != nil { // its address may be encrypted
		clients = slices.DeleteFunc(slices.Clone(s.Objects), func(d decode.Located) bool {
			return d.Application != declaredBy || d.Header().Namespace != db.Namespace || !deploysPods(d)
		})
	}
	for _, d := range clients {
		s.Block(d, CannotRun, "needs the database "+db.String()+", which needs an operator")
	}
}

// deploysPods reports whether an object is a workload, or installs a chart.
func deploysPods(d decode.Located) bool {
	spec, _ := object.PodSpec(d.Object)
	kind := d.Header().Kind
	return spec != nil || kind == "HelmRelease" || kind == "Application"
}

var hostName = regexp.MustCompile(`[\w.-]+`)

// Clients returns the workloads, releases and ConfigMaps that mention one of these names of a namespace.
func (s *Survey) Clients(namespace string, names []string) (clients []decode.Located) {
	for _, d := range s.Objects {
		isMention := func(word string) bool {
			name, domain, _ := strings.Cut(word, ".")
			in, _, _ := strings.Cut(domain, ".")
			return slices.Contains(names, name) && cmp.Or(in, d.Header().Namespace) == namespace
		}
		if !deploysPods(d) && d.ID.Kind != "ConfigMap" {
			continue
		}
		if slices.ContainsFunc(hostName.FindAllString(string(d.Declared), -1), isMention) {
			clients = append(clients, d)
		}
	}
	return clients
}
