package convert

import (
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// usersOption holds password hashes.
const usersOption = "basicauth.users"

// idleMiddlewareOptions have no effect, and restrict no access.
var idleMiddlewareOptions = strings.Fields(`buffering.maxresponsebodybytes buffering.memrequestbodybytes
	buffering.memresponsebodybytes buffering.retryexpression compress.defaultencoding compress.encodings
	forwardauth.headerfield forwardauth.maxbodysize forwardauth.maxresponsebodysize headers.addvaryheader
	headers.hostsproxyheaders headers.sslforcehost headers.sslhost headers.sslproxyheaders retry.initialinterval
	stripprefix.forceslash`)

// middlewareRemedies says what to do about an option or a type that routers lack.
var middlewareRemedies = map[string]string{
	"basicauth.usersfile":  "list the users in basicauth.users",
	"basicauth.secret":     "list the users in basicauth.users",
	"circuitbreaker":       "remove the middleware, and give the service a healthcheck",
	"digestauth":           "use basicauth or forwardauth",
	"errors":               "remove the middleware",
	"headers.allowedhosts": "name the hosts in the router's rule",
	"passtlsclientcert":    "use basicauth or forwardauth",
	"plugin":               "run what the plugin does as a service behind forwardauth, or remove the middleware",
}

// middlewareRef returns the reference for a name in a label. Whether it exists is checked with all other objects.
func (r *routeBuilder) middlewareRef(written string) config.Ref {
	name, provider, _ := strings.Cut(strings.ToLower(written), "@")
	switch provider {
	case "", "docker", "swarm":
		if r.middlewares[name] != nil {
			return config.Ref{Name: objectName(name)}
		}
		return config.Ref{Name: objectName(name) + traefik.DockerProvider}
	case "file":
		return r.fileMiddlewareRef(objectName(name))
	}
	return config.Ref{Name: written}
}

// fileMiddlewareRef returns the reference for NAME@file: to the project that has the file, or else to a manifest.
func (r *routeBuilder) fileMiddlewareRef(name string) config.Ref {
	r.exports.usedMiddlewares = append(r.exports.usedMiddlewares, name)
	if namespace := r.imports.FileMiddlewares[name]; namespace != "" {
		return config.Ref{Namespace: namespace, Name: name + fileSuffix}
	}
	return config.Ref{Namespace: corev1.NamespaceDefault, Name: name}
}

func (r *routeBuilder) middlewareRefs(l traefikLabel) (refs []config.Ref) {
	for _, name := range l.list() {
		refs = append(refs, r.middlewareRef(name))
	}
	return refs
}

// addMiddleware adds the Middleware of a section, and its Secret.
func (r *routeBuilder) addMiddleware(t *traefikSection) {
	m := &traefikapi.Middleware{ObjectMeta: r.ownedBy(t.owner, t.objectName())}
	origins, problems := map[string]project.Key{"": t.key}, len(r.problems)
	objects := len(r.objects)
	for _, option := range t.sorted() {
		l, steps := t.options[option], strings.Split(option, ".")
		remedy, isKnown := middlewareRemedies[option]
		if !isKnown {
			remedy, isKnown = middlewareRemedies[steps[0]]
		}
		switch spec := reflect.ValueOf(&m.Spec).Elem(); {
		case steps[0] == "errors" && !leadsToSignIn(t):
			r.setOption(spec, []string{"headers"}, traefikLabel{key: l.key, value: "true"}) // it changes nothing
			r.note(object.CodeNoEffect, l.key, "has no effect: clients get the service's own error pages")
		case isKnown:
			r.refuse(object.CodeUnsupportedField, l.key, "is not supported: %s", remedy)
		case option == usersOption:
			r.setOption(spec, []string{"basicauth", "secret"}, traefikLabel{key: l.key, value: r.addUsers(t, l)})
		case len(steps) > 1 && slices.Contains(idleMiddlewareOptions, steps[0]+"."+steps[1]):
			r.setOption(spec, steps[:1], traefikLabel{key: l.key, value: "true"})
			r.note(object.CodeNoEffect, l.key, "has no effect in Mainstay's routers")
		default:
			origins["spec"+r.setOption(spec, steps, l)] = l.key
		}
	}
	if m.Spec.Chain != nil {
		r.refuseUnsupported(m.Spec.Chain.Middlewares, t.key)
	}
	if !t.isFile && r.skipUnsupported(t, problems) {
		r.objects = r.objects[:objects]
		return
	}
	if auth := m.Spec.ForwardAuth; auth != nil {
		auth.Address = r.authAddress(t.options["forwardauth.address"])
	}
	if len(r.problems) == problems && m.Spec.BasicAuth != nil && m.Spec.BasicAuth.Secret == "" {
		r.refuse(object.CodeMissingField, t.key, "add the label traefik.http.middlewares.%s.%s", t.name, usersOption)
	}
	r.add(m, t.key).Origins = origins
}

// skipUnsupported reports whether a middleware has a label that routers do not support. If so, one note replaces its
// problems, which start at the index first. Whatever uses the middleware is refused in the next round of Connect.
func (r *routeBuilder) skipUnsupported(t *traefikSection, first int) bool {
	isUnsupported := func(p object.Problem) bool { return p.Code == object.CodeUnsupportedField }
	i := slices.IndexFunc(r.problems[first:], isUnsupported)
	if i < 0 {
		return false
	}
	p := r.problems[first+i]
	r.problems = r.problems[:first]
	label := Unsupported{Path: p.Path, Line: p.Line, Message: p.Message}
	r.exports.unsupported = withEntry(r.exports.unsupported, t.objectName(), label)
	p.Code = object.CodeNoEffect
	p.Message += "; until then, the middleware is skipped, and no router may use it"
	r.notes = append(r.notes, source.Note{Problem: p, Cause: p.Message})
	return true
}

// firstUnsupported returns the name of the first middleware that is skipped, or "".
func (r *routeBuilder) firstUnsupported(refs []config.Ref) (name string) {
	for _, ref := range refs {
		if ref.Namespace != "" {
			continue // it is not from labels
		}
		r.exports.labelMiddlewares = lists.AppendNew(r.exports.labelMiddlewares, ref.Name)
		_, isSkipped := r.imports.Unsupported[ref.Name]
		if isSkipped && name == "" {
			name = ref.Name
		}
	}
	return name
}

// refuseUnsupported refuses a key that uses a skipped middleware.
func (r *routeBuilder) refuseUnsupported(refs []config.Ref, key project.Key) {
	name := r.firstUnsupported(refs)
	if name != "" {
		label := r.imports.Unsupported[name]
		r.refuse(object.CodeUnsupportedField, key, "uses the middleware %s, which is not supported: %s:%d: %s",
			name, label.Path, label.Line, label.Message)
	}
}

// leadsToSignIn reports whether a middleware for error pages is how users reach the sign-in page of their forwardauth.
func leadsToSignIn(t *traefikSection) bool {
	return strings.Contains(t.options["errors.status"].value, "401")
}

// setOption sets the field below v that steps name in lower case, and returns its path.
func (r *routeBuilder) setOption(v reflect.Value, steps []string, l traefikLabel) string {
	if v.Kind() == reflect.Pointer {
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		v = v.Elem()
	}
	switch {
	case len(steps) == 0 && v.Kind() != reflect.Map:
		r.setValue(v, l)
		return ""
	case len(steps) == 1 && v.Kind() == reflect.Map:
		written := l.key[len(l.key)-1]
		r.setHeader(v.Addr().Interface().(*map[string]string), written[strings.LastIndexByte(written, '.')+1:], l)
		return ""
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" && strings.ToLower(name) == steps[0] {
				return "." + name + r.setOption(value, steps[1:], l)
			}
		}
	}
	r.refuse(object.CodeUnsupportedField, l.key, "is not a setting that routers support: correct or remove it")
	return ""
}

func (r *routeBuilder) setValue(v reflect.Value, l traefikLabel) {
	switch target := v.Addr().Interface().(type) {
	case *string:
		*target = l.value
	case *bool:
		*target = l.isTrue(r.report)
	case *int64:
		*target = l.number(r.report, 0, math.MaxInt64)
	case *int, *int32:
		v.SetInt(l.number(r.report, 0, math.MaxInt32))
	case *intstr.IntOrString:
		*target = intstr.Parse(l.value)
	case *[]string:
		*target = l.list()
	case *[]config.Ref:
		*target = r.middlewareRefs(l)
	default: // a type without settings, as in compress=true
		if isOn, _ := strconv.ParseBool(l.value); !isOn {
			r.refuse(object.CodeInvalidValue, l.key, "must be true, or name a setting after another dot")
		}
	}
}

// setHeader refuses a value from .env in a request header, unless it is an address or a name. Such a header is how a
// backend gets a token.
func (r *routeBuilder) setHeader(headers *map[string]string, name string, l traefikLabel) {
	isAddress := slices.Contains(strings.Fields("host origin x-forwarded-host x-forwarded-port x-forwarded-proto "+
		"x-forwarded-prefix x-script-name"), strings.ToLower(name))
	mayBeSecret := redact.IsCredentialHeader(name) || slices.ContainsFunc(r.project.VariablesOf(l.key), mayBeToken)
	isPublic := isAddress || !mayBeSecret
	if strings.Contains(l.name(), ".customrequestheaders.") && !isPublic && r.project.IsSecret(l.key) {
		r.refuse(object.CodeInvalidValue, l.key, "%s", variableInRoute)
		return
	}
	*headers = withEntry(*headers, name, l.value)
}

const variableInRoute = "has a value from .env, which is secret, but routes are readable: " +
	"write the value here if it is no secret"

// addUsers adds the Secret for basic authentication, and returns its name.
func (r *routeBuilder) addUsers(t *traefikSection, l traefikLabel) string {
	secret := &corev1.Secret{
		ObjectMeta: r.ownedBy(t.owner, t.objectName()+".users"),
		StringData: map[string]string{"users": strings.Join(l.list(), "\n")},
	}
	r.add(secret, l.key)
	return secret.Name
}
