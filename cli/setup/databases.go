package setup

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// databasePorts are those of MySQL, PostgreSQL, Redis and MongoDB.
var databasePorts = []string{"3306", "5432", "6379", "27017"}

func (it item) isDatabaseService() (is bool) {
	visitMaps(jsontree.At(it.content, "spec", "ports"), func(port map[string]any) {
		is = is || slices.Contains(databasePorts, fmt.Sprint(port["port"]))
	})
	return is && it.Kind == "Service"
}

// excludeClients excludes what needs a lost item, if that is the Service of a database.
func (r *round) excludeClients(lost item) {
	if !lost.isDatabaseService() || lost.app != nil && lost.app.IsProject() {
		return
	}
	for _, d := range r.tree.Clients(lost.Namespace, []string{lost.Name}) {
		i := slices.IndexFunc(r.items, func(it item) bool { return it.ID == d.Header().ID })
		if !r.isExcluded(r.items[i]) {
			r.excludeObject(r.items[i], "needs the database "+lost.ID.String())
		}
	}
}

var databaseImage = regexp.MustCompile(`(^|/)(postgres|postgis|pgvector|mysql|mariadb|mongo|redis|valkey)([:@]|$)`)

// databasesOf returns the host names of a project's databases, and those of all its services.
func databasesOf(v *survey.Verdict) (databases, all []string) {
	for _, document := range parseItems(v.Object.Place("").Path) {
		services, _ := document.content["services"].(map[string]any)
		for name := range services {
			names := []string{name}
			if container := textAt(services, name, "container_name"); container != "" {
				names = append(names, container)
			}
			all = append(all, names...)
			if databaseImage.MatchString(textAt(services, name, "image")) {
				databases = append(databases, names...)
			}
		}
	}
	slices.Sort(databases)
	return databases, all
}

// excludeProjectClients excludes the projects that connect to a database of a skipped one.
func (r *round) excludeProjectClients(v *survey.Verdict) {
	databases, _ := databasesOf(v)
	for _, name := range databases {
		const pattern = `(@|//)%[1]s(:\d+)?[/"]|(?i:host|server|addr)\w*"(,"value")?:"%[1]s(:\d+)?"`
		address := regexp.MustCompile(fmt.Sprintf(pattern, regexp.QuoteMeta(name)))
		for _, it := range r.items {
			if it.app == nil || !it.app.IsProject() || !it.isWorkload || r.isExcluded(it) {
				continue
			}
			text, _ := json.Marshal(it.content) // it was decoded from JSON
			if address.Match(text) && !hasHost(it.app, name) {
				r.excludeApplication(it.app, "needs the database "+name+" of the project "+v.Name)
			}
		}
	}
}

func hasHost(project *survey.Verdict, host string) bool {
	_, own := databasesOf(project)
	return slices.Contains(own, host)
}
