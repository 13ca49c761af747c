package project

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/compose-spec/compose-go/v2/interpolation"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/transform"
	"github.com/compose-spec/compose-go/v2/tree"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// maxItems limits a list, and the ports of a service. Merging lists takes quadratic time.
const maxItems = 2000

// document is a YAML document that is ready to be merged: interpolated, validated, and in long syntax.
type document struct {
	*node
	file       string
	scope      scope
	resets     []Key  // the values that !reset and !override remove from earlier files
	isOverride bool   // it is merged into another, so null means that a value stays
	user       string // the service that extends one of this document, or ""
}

// prepare fills in d.node. After a problem, it lacks the invalid values.
func (r *reader) prepare(d *document, v *yamltree.Value) {
	at := source.Place{Path: r.displayPath(d.file), Position: v.Position}
	d.node = r.build(d, v, nil, at)
	if d.node == nil || !r.validate(d.node, d.isOverride) {
		d.node = newObject(at)
	}
	for name, service := range d.get("services").fieldsOrNil() {
		r.expandPorts(Key{"services", name, "ports"}, service.get("ports"))
	}
	written := d.node
	d.node = r.apply(written, func(raw map[string]any) (map[string]any, error) {
		return transform.Canonical(raw, false)
	})
	for name, service := range d.get("services").fieldsOrNil() {
		if dependencies := written.get("services", name, "depends_on"); dependencies.fieldsOrNil() != nil {
			service.fields["depends_on"] = dependencies // defaults must not override what an earlier file says
		}
		r.inheritEnvironment(d, name, service.get("environment"))
		r.prepareBuild(d, service.get("build"))
	}
	r.resolvePaths(d)
}

// build returns an interpolated copy of a value, or nil if it is left out.
func (r *reader) build(d *document, v *yamltree.Value, key Key, at source.Place) *node {
	if v.IsReset || v.IsOverride {
		d.resets = append(d.resets, slices.Clone(key))
	}
	if v.IsReset || !r.spend(at, 1+len(v.Text)/bytesPerValue) {
		return nil
	}
	n := &node{place: at}
	switch v.Type {
	case yamltree.Object:
		n.fields = make(map[string]*node, len(v.Keys))
		for i, k := range v.Keys {
			at.Position = k.Position
			if isForeign(key, k.Name) {
				continue
			}
			if field := r.build(d, v.Items[i], append(key, k.Name), at); field != nil {
				n.fields[k.Name] = field
			}
		}
	case yamltree.List:
		n.items = []*node{}
		for i, item := range v.Items {
			at.Position = item.Position
			if built := r.build(d, item, append(key, strconv.Itoa(i)), at); built != nil {
				n.items = append(n.items, built)
			}
		}
	case yamltree.String:
		n.scalar = v.Text
		return r.cast(r.interpolate(n, key, d.scope, d.serviceOf(key)), key)
	case yamltree.Bool:
		n.scalar = v.Text == "true"
	case yamltree.Number:
		n.scalar = parseNumber(v.Text)
	}
	if len(v.Items) > maxItems {
		r.refuse(object.CodeLimitExceeded, key, n, "has more than %d entries: split it", maxItems)
		return nil
	}
	return n
}

// isForeign reports whether a field is an extension for another program, or one that only holds anchors.
func isForeign(parent Key, name string) bool {
	return (len(parent) == 0 || parent.matches("services.*")) && strings.HasPrefix(name, "x-") &&
		name != ExtensionKey && !isMisspelledExtension(parent, name)
}

func isMisspelledExtension(parent Key, name string) bool {
	return (len(parent) == 0 || parent.matches("services.*")) && strings.HasPrefix(strings.ToLower(name), "x-mains") &&
		display.Closest(name, []string{ExtensionKey}) != ""
}

// serviceOf returns the service of the project that a value ends up in, or "".
func (d *document) serviceOf(key Key) string {
	if d.user == "" && len(key) > 2 && key[0] == "services" && key[2] != "profiles" {
		return key[1]
	}
	return d.user
}

// parseNumber reads a number as Compose's parser does: 0755 is octal, and 1.10 is 1.1.
func parseNumber(text string) any {
	digits := strings.ReplaceAll(text, "_", "")
	if n, err := strconv.ParseInt(digits, 0, 64); err == nil {
		return int(n)
	}
	if n, err := strconv.ParseUint(digits, 0, 64); err == nil {
		return n
	}
	if f, err := strconv.ParseFloat(digits, 64); err == nil && !math.IsInf(f, 0) {
		return f
	}
	return text
}

// ReadableComment is the line that keeps the next variable unencrypted, in an envFile that `init` has created.
const ReadableComment = "# not secret"

// encryptedMessage says what to do about a value that must not be encrypted.
func (r *reader) encryptedMessage() string {
	const fact = "uses an encrypted value, but must be readable without a key: "
	if r.choice.EnvFile != "" {
		const remedy = "run `mainstay secret edit %s`, and put the line `%s` above the variable " +
			"(if `mainstay init` did not create that file, encrypt it with --keys instead)"
		return fact + fmt.Sprintf(remedy, r.displayPath(r.chosenEnvFile()), ReadableComment)
	}
	return fact + "keep that variable in a plain .env, and the encrypted ones in a file that x-mainstay.env_file " +
		"lists; or encrypt only some with `mainstay secret encrypt --keys`"
}

// interpolate fills in the variables of a string. It returns nil if that fails.
func (r *reader) interpolate(n *node, key Key, s scope, service string) *node {
	e, template := expansion{lookup: s.variables.lookup}, r.withoutShellDirectory(n.text(), key, s)
	if r.draft != nil {
		return r.draft.interpolate(n, key, template, s.variables)
	}
	if err := e.expand(template, 0); err != nil {
		r.refuse(object.CodeSyntaxError, key, n, "%s", err)
		return nil
	}
	v := e.result()
	for _, m := range e.missing {
		v.unset = append(v.unset, r.unsetProblem(s, m, key, n))
	}
	if len(v.unset) > 0 {
		r.addUnset(service, v.unset)
		return nil
	}
	if len(v.places) > 0 && encrypted.HasPlaceholder(v.value) && !mayBeEncrypted(key, v.value) {
		r.refuse(object.CodeInvalidValue, key, n, "%s", r.encryptedMessage())
		return nil
	}
	n.scalar, n.variables = v.value, v.places
	if !r.spend(n.place, len(v.value)/bytesPerValue) {
		return nil
	}
	return n
}

func (r *reader) addUnset(service string, problems []object.Problem) {
	if len(problems) > 0 && len(r.unset[service]) < limits.FileProblems {
		r.unset[service] = append(r.unset[service], problems...)
	}
}

func (r *reader) unsetProblem(s scope, m missing, key Key, n *node) object.Problem {
	file := r.placeForVariables(s.envFile)
	state, remedy := "not set", fmt.Sprintf("set it in %s, or write ${%s:-default}", file, m.name)
	switch {
	case m.isEmpty:
		state, remedy = "empty", "give it a value"
	case s.isIgnored && r.choice.Submodule == "":
		remedy = fmt.Sprintf("Git ignores %s: %s", s.envFile, envFileRemedy)
	case m.name == "PWD":
		remedy = "write . for the project's directory in a path of Git, and otherwise the path on the node"
	case !m.isBraced:
		remedy = fmt.Sprintf("set it in %s, or write $$ if the $ is meant for the container", file)
	}
	problem := problemAt(object.CodeUndeclaredReference, key, n, "variable %s is %s: %s", m.name, state, remedy)
	problem.Subject = "variable " + m.name
	return problem
}

// mayBeEncrypted reports whether a value is text that is only passed on.
func mayBeEncrypted(key Key, value string) bool {
	switch {
	case len(key) < 3 || key[0] != "services":
		return key.matches("configs.*.content") || key.matches("volumes.*.driver_opts.o")
	case key[2] == "environment" || key[2] == "labels":
		name, _, _ := strings.Cut(value, "=")
		_, err := strconv.Atoi(key[len(key)-1])
		return err != nil || !encrypted.HasPlaceholder(name)
	}
	return slices.Contains([]string{"command", "entrypoint", "build"}, key[2]) ||
		len(key) > 3 && key[2] == "healthcheck" && key[3] == "test"
}

// casts holds the keys at which Compose turns text into a number or a boolean, by their last step.
var casts = sync.OnceValue(func() map[string]map[string]interpolation.Cast {
	byStep := map[string]map[string]interpolation.Cast{}
	for pattern, cast := range loader.ToOptions(&types.ConfigDetails{}, nil).Interpolate.TypeCastMapping {
		if byStep[pattern.Last()] == nil {
			byStep[pattern.Last()] = map[string]interpolation.Cast{}
		}
		byStep[pattern.Last()][strings.ReplaceAll(string(pattern), tree.PathMatchList, "*")] = cast
	}
	toInt := byStep["scale"]["services.*.scale"]
	byStep["port"] = map[string]interpolation.Cast{"services.*." + ExtensionKey + ".port": toInt}
	return byStep
})

// cast gives a string the type of its key. n may be nil. It returns nil if the text does not fit.
func (r *reader) cast(n *node, key Key) *node {
	if n == nil || len(key) == 0 {
		return n
	}
	for _, step := range []string{key[len(key)-1], "*"} {
		for pattern, cast := range casts()[step] {
			if !key.matches(pattern) {
				continue
			}
			var err error
			if n.scalar, err = cast(n.text()); err != nil {
				r.refuseValue(key, n, err)
				return nil
			}
			return n
		}
	}
	return n
}

// expandPorts replaces each range with its ports, so that each knows its line.
func (r *reader) expandPorts(key Key, list *node) {
	if list == nil {
		return
	}
	items := []*node{}
	for i, item := range list.items {
		if item.scalar == nil {
			items = append(items, item)
			continue
		}
		if !r.spend(item.place, 1) { // parsing a wide range is slow
			break
		}
		ports, err := types.ParsePortConfig(item.text())
		if err != nil {
			r.refuseValue(key.Child(i), item, err)
		} else if len(items)+len(ports) > maxItems || !r.spend(item.place, 5*len(ports)) {
			const text = "a service may publish at most %d ports: narrow the range, or use network_mode: host"
			r.refuse(object.CodeLimitExceeded, key.Child(i), item, text, maxItems)
			r.spend(item.place, len(ports))
			break
		}
		for _, port := range ports {
			raw := map[string]any{"target": int(port.Target), "protocol": port.Protocol}
			for name, value := range map[string]string{"published": port.Published, "host_ip": port.HostIP} {
				if value != "" {
					raw[name] = value
				}
			}
			items = append(items, attach(raw, nil, []*node{item}))
		}
	}
	list.items = items
}

// inheritEnvironment gives the entries without a value that of the variable with their name.
func (r *reader) inheritEnvironment(d *document, service string, environment *node) {
	for name, n := range environment.fieldsOrNil() {
		if n.scalar == nil {
			r.draft.addUse(Use{Name: name, service: service})
		}
		if v, ok := d.scope.variables[name]; ok && n.scalar == nil {
			n.scalar, n.variables = v.value, v.places
			r.addUnset(d.serviceOf(Key{"services", service, "environment"}), v.unset)
		}
	}
}

// resolvePaths makes the paths of files relative to the repository's root.
// It adds those that end in a slash to r.slashed.
func (r *reader) resolvePaths(d *document) {
	var paths []*node
	for _, service := range d.get("services").fieldsOrNil() {
		for _, volume := range service.get("volumes").list() {
			if volume.get("type").text() == types.VolumeTypeBind {
				paths = append(paths, volume.get("source"))
			}
		}
		for _, file := range service.get("env_file").list() {
			paths = append(paths, file.get("path"))
		}
		paths = append(paths, service.get("label_file").list()...)
	}
	for _, section := range []string{"secrets", "configs"} {
		for _, n := range d.get(section).fieldsOrNil() {
			paths = append(paths, n.get("file"))
		}
	}
	for _, volume := range d.get("volumes").fieldsOrNil() {
		if volume.get("driver").text() == "local" && volume.get("driver_opts", "o").text() == "bind" {
			paths = append(paths, volume.get("driver_opts", "device"))
		}
	}
	for _, n := range paths {
		if written := n.text(); written != "" {
			name := r.replaceDotEnv(resolve(d.scope.dir, written))
			n.scalar, r.slashed[name] = name, r.slashed[name] || strings.HasSuffix(written, "/")
		}
	}
}
