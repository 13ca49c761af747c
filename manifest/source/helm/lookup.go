package helm

import (
	"encoding/base64"
	"encoding/json"

	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
)

// addFound sets u.found to the results of the chart's lookups.
func (u *unit) addFound() {
	for _, found := range u.release.Found {
		var items []any
		for _, o := range found.Objects {
			items = append(items, asServed(o))
			if len(o.Encrypted) > 0 {
				u.addPlaceholders(o.Placeholders)
			}
		}
		result := items[0]
		if found.Name == "" {
			result = map[string]any{"apiVersion": found.APIVersion, "kind": found.Kind + "List", "items": items}
		}
		data, _ := json.Marshal(result) // it was JSON
		u.found = append(u.found, job.Found{Query: found.Query, JSON: data})
	}
}

// asServed returns an object as the API would serve it. An encrypted entry of a Secret is the base64 of a placeholder.
func asServed(o *source.Object) any {
	fields := o.Value.Raw().(map[string]any)
	if o.Group == "" && o.Kind == "Secret" {
		data := map[string]any{}
		for key, text := range o.Data {
			data[key] = base64.StdEncoding.EncodeToString([]byte(text))
		}
		fields["data"] = data
	}
	return fields
}
