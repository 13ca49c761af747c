// Package hosting reads how Kamal or Fly runs an application, so that `init` can write a Compose file that does the
// same. Start at Read.
package hosting

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/BurntSushi/toml"
	sigsyaml "sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
)

// The files that are read, relative to the application's directory.
const (
	KamalFile = "config/deploy.yml"
	FlyFile   = "fly.toml"
)

// App is what such a file says about the application's container. The zero value means that there is no file.
type App struct {
	File    string
	Port    int // 0 if it is not known
	Hosts   []string
	Volumes []string          // in Compose's short syntax
	Env     map[string]string // with the values that are written in the file
	Secrets []string          // the variables whose values are elsewhere
	Omitted []string          // what the file has beyond that, such as "accessory db"
}

// Read returns the App of the first file that exists. read returns nothing for a missing one.
func Read(read func(name string) []byte) App {
	var app App
	var err error
	if text := read(KamalFile); kamalService.Match(text) {
		app.File = KamalFile
		err = app.readKamal(text)
	} else if text := read(FlyFile); text != nil {
		app.File = FlyFile
		err = app.readFly(text)
	}
	if err != nil {
		app.Omitted = []string{"all of it, because it cannot be parsed"}
	}
	return app
}

var (
	kamalService = regexp.MustCompile(`(?m)^service:`)
	rubyValue    = regexp.MustCompile(`(?s)<%=.*?%>`)
	rubyCode     = regexp.MustCompile(`(?s)<%.*?%>`)
)

// computed stands for a value that Ruby computes when Kamal reads its file.
const computed = "COMPUTED_BY_RUBY"

func isComputed(text string) bool { return strings.Contains(text, computed) }

func (a *App) readKamal(text []byte) error {
	var file map[string]any
	text = rubyCode.ReplaceAll(rubyValue.ReplaceAll(text, []byte(computed)), nil)
	if err := sigsyaml.Unmarshal(text, &file); err != nil {
		return err
	}
	a.Port, _ = strconv.Atoi(textOf(jsontree.At(file, "proxy", "app_port"))) // 0 if it is not a number
	for _, list := range texts(jsontree.At(file, "proxy", "host"), jsontree.At(file, "proxy", "hosts")) {
		a.Hosts = append(a.Hosts, strings.Fields(strings.ReplaceAll(list, ",", " "))...)
	}
	a.Hosts = a.withoutComputed(a.Hosts, "the host")
	if a.Hosts != nil {
		a.Port = cmp.Or(a.Port, 80) // that of Kamal's proxy
	}
	a.Volumes = a.withoutComputed(texts(file["volumes"]), "a volume")
	a.addEnv(file["env"])
	a.addEnv(jsontree.At(file, "env", "clear"))
	for _, secret := range texts(jsontree.At(file, "env", "secret")) {
		name, _, _ := strings.Cut(secret, ":") // the rest is its name in Kamal's own file of secrets
		a.Secrets = append(a.Secrets, name)
	}
	a.omitKeys("accessory", file["accessories"])
	a.omitKeys("build argument", jsontree.At(file, "builder", "args"))
	if roles, ok := file["servers"].(map[string]any); ok {
		if _, hasOnlyHosts := roles["web"].([]any); hasOnlyHosts {
			delete(roles, "web")
		}
		a.omitKeys("the settings of role", roles)
	}
	return nil
}

func (a *App) withoutComputed(values []string, noun string) []string {
	if slices.ContainsFunc(values, isComputed) {
		a.Omitted = append(a.Omitted, noun+" that Ruby computes")
	}
	return slices.DeleteFunc(values, isComputed)
}

func (a *App) readFly(text []byte) error {
	var tables map[string]any
	if err := toml.Unmarshal(text, &tables); err != nil {
		return err
	}
	asJSON, err := json.Marshal(tables) // so that all lists have one type
	file := jsontree.Decode(asJSON)
	for _, service := range items(jsontree.At(file, "http_service"), jsontree.At(file, "services")) {
		port, _ := strconv.Atoi(textOf(jsontree.At(service, "internal_port"))) // 0 if it is not a number
		a.Port = cmp.Or(a.Port, port)
	}
	for _, mount := range items(jsontree.At(file, "mounts")) {
		source, target := textOf(jsontree.At(mount, "source")), textOf(jsontree.At(mount, "destination"))
		a.Volumes = append(a.Volumes, source+":"+target)
	}
	a.addEnv(jsontree.At(file, "env"))
	a.omitKeys("process", jsontree.At(file, "processes"))
	a.omitKeys("build setting", jsontree.At(file, "build"))
	for _, key := range [][]string{{"deploy", "release_command"}, {"experimental", "cmd"}, {"statics"}} {
		if jsontree.At(file, key...) != nil {
			a.Omitted = append(a.Omitted, strings.Join(key, "."))
		}
	}
	a.Omitted = append(a.Omitted, "the host, secrets and databases that Fly itself keeps")
	return err
}

// addEnv adds the scalars of a map.
func (a *App) addEnv(variables any) {
	all, _ := variables.(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		switch value := textOf(all[name]); {
		case isComputed(value):
			a.Secrets = append(a.Secrets, name)
		case value == "":
		case a.Env == nil:
			a.Env = map[string]string{name: value}
		default:
			a.Env[name] = value
		}
	}
}

func (a *App) omitKeys(noun string, value any) {
	all, _ := value.(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		a.Omitted = append(a.Omitted, noun+" "+name)
	}
}

// items returns the items of values that are lists, and the other values themselves.
func items(values ...any) (all []any) {
	for _, value := range values {
		if list, ok := value.([]any); ok {
			all = append(all, list...)
		} else if value != nil {
			all = append(all, value)
		}
	}
	return all
}

func texts(values ...any) (all []string) {
	for _, item := range items(values...) {
		all = append(all, textOf(item))
	}
	return all
}

// textOf returns a scalar as text, and "" for anything else.
func textOf(value any) string {
	switch value := value.(type) {
	case nil, map[string]any, []any:
		return ""
	case float64:
		return strconv.FormatFloat(value, 'f', -1, 64)
	}
	return fmt.Sprint(value)
}
