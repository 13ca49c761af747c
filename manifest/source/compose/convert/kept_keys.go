package convert

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

var (
	// omittedKeys of a service only say where other keys come from, or repeat them.
	omittedKeys = []string{"env_file", "label_file", "extends", "profiles", "scale"}
	// privateKey matches the keys in which a value from .env stays secret.
	privateKey = lazyPattern(`^(environment|labels|deploy\.labels|logging|command|entrypoint|healthcheck\.test|` +
		`post_start|pre_stop|build\.(args|labels|dockerfile_inline)|volumes\..*\.driver_opts)\b`)
)

// keptKeys returns the keys that plans compare. It omits those without an effect, and keeps no secret value (P11).
func (c *converter) keptKeys() composeview.Keys {
	top := keyKeeper{report: c.report, kept: map[string]string{}}
	keys := composeview.Keys{"": top.kept}
	for _, section := range []string{project.ExtensionKey, "networks", "volumes"} {
		top.keep(c.valueAt(project.Key{section}), project.Key{section}, section)
	}
	for name := range c.project.Volumes {
		root := project.Key{"volumes", name}
		k := keyKeeper{report: c.report, root: root, kept: map[string]string{}}
		k.keep(c.valueAt(root.Child(project.ExtensionKey)), root.Child(project.ExtensionKey), project.ExtensionKey)
		keys["volumes."+name] = k.kept
	}
	for _, s := range c.all {
		k := keyKeeper{report: c.report, root: s.key, kept: map[string]string{}}
		k.kept["deploy.replicas"], k.kept["restart"] = strconv.Itoa(s.GetScale()), `"no"`
		k.kept["deploy.mode"] = `"replicated"`
		written := s.written
		if s.Build != nil && !s.isBuilt() {
			written = written.WithoutKeys("build")
		}
		k.keep(written, s.key, "services.*")
		keys["services."+s.Name] = k.kept
	}
	return keys
}

// keyKeeper collects the keys below root.
type keyKeeper struct {
	*report
	root project.Key
	kept map[string]string
}

// keep adds a value, which may be nil, or else the values below it. row is its path in keys.txt.
func (k keyKeeper) keep(v *yamltree.Value, key project.Key, row string) {
	name := strings.Join(key[len(k.root):], ".")
	switch {
	case v == nil || v.Type == yamltree.Null || slices.Contains(omittedKeys, name):
	case row == "services.*.volumes" || row == "services.*.secrets" || row == "services.*.configs":
		for i, item := range v.Items { // the list may be long
			target := cmp.Or(yamltree.StringOf(item.Get("target")), "/"+yamltree.StringOf(item.Get("source")))
			if name == "secrets" && item.Get("target") == nil {
				target = "/run/secrets" + target
			}
			k.kept[name+"["+target+"]"] = jsonText(k.plain(item, key.Child(i)))
		}
	case row == "services.*.depends_on.*":
		k.keepFields(v, key, row)
		k.kept[name] = cmp.Or(k.kept[name+".condition"], `"service_started"`)
		delete(k.kept, name+".condition")
	case row == "services.*.networks":
		k.keepFields(v, key, row)
		k.kept[name] = jsonText(sortedKeys(k.project.Services[key[1]].Networks))
	case v.Type == yamltree.Object:
		k.keepFields(v, key, row)
	case v.Type != yamltree.List && k.isSecret(v, key):
		k.kept[name] = ""
	default:
		k.kept[name] = jsonText(k.plain(v, key))
	}
}

func (k keyKeeper) keepFields(v *yamltree.Value, key project.Key, row string) {
	_, hasNames := keyTable()[row+".*"]
	for i, field := range v.Keys {
		switch child := key.Child(field.Name); {
		case hasNames:
			k.keep(v.Items[i], child, row+".*")
		case hasEffect(row, field.Name, v.Items[i]):
			k.keep(v.Items[i], child, row+"."+field.Name)
		}
	}
}

// hasEffect reports whether a key below a row is worth keeping. The others reach no object, and may hold anything.
func hasEffect(row, name string, v *yamltree.Value) bool {
	switch row {
	case "services.*.environment":
		return true
	case "services.*.labels", "services.*.deploy.labels":
		return isTraefikLabel(name) || isPodLabel(name, v.Text)
	case "services.*.logging.options":
		return name == "max-size" || name == "max-file"
	}
	if strings.HasPrefix(name, "x-") {
		return row == "services.*" && name == project.ExtensionKey
	}
	return keyTable()[row+"."+name].status != keyNoEffect
}

// isSecret reports whether a scalar must not be kept.
func (k keyKeeper) isSecret(v *yamltree.Value, key project.Key) bool {
	name := strings.Join(key[len(k.root):], ".")
	switch {
	case strings.HasPrefix(name, "build.") && encrypted.HasPlaceholder(v.Text): // it is refused only if it is built
		return true
	case !privateKey().MatchString(name):
		return false
	case strings.HasPrefix(name, "environment."): // any other value is in the workload
		return k.project.IsSecret(key) && !isPlainSetting(key[len(key)-1], v.Text, k.project.VariablesOf(key))
	case strings.HasSuffix(name, ".rule"): // of a router, and so public
		return encrypted.HasPlaceholder(v.Text) || slices.ContainsFunc(k.project.VariablesOf(key), isCredential)
	}
	option := name[strings.LastIndex(name, ".")+1:]
	isLogin := strings.EqualFold(option, "users") || redact.IsSecret(option, v.Text)
	return isLogin || k.project.IsSecret(key) || key[0] == "volumes" && redact.HasMountPassword(v.Text)
}

// plain returns a value for encoding/json.
func (k keyKeeper) plain(v *yamltree.Value, key project.Key) any {
	switch {
	case v.Type == yamltree.List:
		items := []any{}
		for i, item := range v.Items {
			items = append(items, k.plain(item, key.Child(i)))
		}
		return items
	case v.Type == yamltree.Object && (v.Text == "" || key[len(key)-2] == "gpus"): // "all" is no item of gpus
		fields := map[string]any{}
		for i, field := range v.Keys {
			fields[field.Name] = k.plain(v.Items[i], key.Child(field.Name))
		}
		return fields
	case k.isSecret(v, key):
		return redact.Hidden
	case (v.Type == yamltree.Number || v.Type == yamltree.Bool) && json.Valid([]byte(v.Text)):
		return json.RawMessage(v.Text)
	}
	return v.Text
}

func jsonText(value any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // it has only texts, lists, maps and valid JSON
	return strings.TrimSuffix(text.String(), "\n")
}
