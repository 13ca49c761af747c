package survey

import (
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/uses"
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
	// Every object names its namespace, so that word does not identify a client.
	secrets := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == db.Namespace })
	clients := s.Clients(db.Namespace, names, secrets)
	for _, d := range clients {
		s.Block(d, CannotRun, "needs the database "+db.String()+", which needs an operator")
	}
	if len(clients) == 0 && declaredBy != nil {
		s.guessClients(db, declaredBy)
	}
}

// guessClients warns of the applications beside a database that could have its address in a secret value. It is only a
// guess, so it blocks nothing.
func (s *Surveyor) guessClients(db source.ID, declaredBy *source.Application) {
	for _, d := range s.Objects {
		app := d.Application
		isNeighbor := app != nil && (app == declaredBy || app.Object.Owner == declaredBy)
		if !isNeighbor || d.ID.Namespace != db.Namespace || !usesSecretValues(d) {
			continue
		}
		v := s.Of(app)
		v.Raise(Unchecked, "may need the database "+db.String()+" (a guess: a Secret could hold its address)")
		v.GuessedDatabases = lists.AppendNew(v.GuessedDatabases, db)
	}
}

// usesSecretValues reports whether an object is a workload whose containers get a Secret or an encrypted value.
func usesSecretValues(d decode.Located) bool {
	isSecret := func(ref decode.Reference) bool { return ref.Kind == "Secret" && !ref.Pull }
	spec, _ := object.PodSpec(d.Object)
	return spec != nil && (len(d.Encrypted) > 0 || slices.ContainsFunc(d.Facts.Refs, isSecret))
}

// deploysPods reports whether an object is a workload, or installs a chart.
func deploysPods(d decode.Located) bool {
	spec, _ := object.PodSpec(d.Object)
	kind := d.Header().Kind
	return spec != nil || kind == "HelmRelease" || kind == "Application"
}

// Clients returns the workloads, releases and ConfigMaps that have the address of one of these Services of a
// namespace, or that name one of its Secrets.
func (s *Survey) Clients(namespace string, services, secrets []string) (clients []decode.Located) {
	isWanted := func(service types.NamespacedName) bool {
		return service.Namespace == namespace && slices.Contains(services, service.Name)
	}
	for _, d := range s.Objects {
		if !deploysPods(d) && d.ID.Kind != "ConfigMap" {
			continue
		}
		own, settings := d.Header().Namespace, uses.OfDocument(jsontree.Decode(d.Declared))
		isClient := slices.ContainsFunc(uses.Addresses(settings), func(address uses.Address) bool {
			return slices.ContainsFunc(address.Services(own), isWanted)
		})
		for _, value := range settings {
			isClient = isClient || own == namespace && slices.Contains(secrets, value)
		}
		if isClient {
			clients = append(clients, d)
		}
	}
	return clients
}
