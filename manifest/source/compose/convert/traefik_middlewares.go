package convert

import (
	"math"
	"net"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/addon/traefik/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// usersOption holds password hashes.
const usersOption = "basicauth.users"

// idleMiddlewareOptions have no effect, and restrict no access.
var idleMiddlewareOptions = strings.Fields(`buffering.maxresponsebodybytes buffering.memrequestbodybytes
	buffering.memresponsebodybytes buffering.retryexpression compress.defaultencoding compress.encodings
	forwardauth.headerfield forwardauth.maxbodysize forwardauth.maxresponsebodysize headers.addvaryheader
	headers.hostsproxyheaders headers.sslproxyheaders retry.initialinterval stripprefix.forceslash`)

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
		return config.Ref{Namespace: corev1.NamespaceDefault, Name: objectName(name)}
	}
	return config.Ref{Name: written}
}

func (r *routeBuilder) middlewareRefs(l traefikLabel) (refs []config.Ref) {
	for _, name := range l.list() {
		refs = append(refs, r.middlewareRef(name))
	}
	return refs
}

// addMiddleware adds the Middleware of a section, and its Secret.
func (r *routeBuilder) addMiddleware(t *traefikSection) {
	m := &traefikapi.Middleware{ObjectMeta: r.ownedBy(t.owner, objectName(t.name))}
	origins, problems := map[string]project.Key{"": t.key}, len(r.problems)
	for _, option := range t.sorted() {
		l, steps := t.options[option], strings.Split(option, ".")
		remedy, isKnown := middlewareRemedies[option]
		if !isKnown {
			remedy, isKnown = middlewareRemedies[steps[0]]
		}
		switch spec := reflect.ValueOf(&m.Spec).Elem(); {
		case isKnown:
			r.refuse(object.CodeUnsupportedField, l.key, "is not supported: %s", remedy)
		case option == usersOption:
			r.setOption(spec, []string{"basicauth", "secret"}, traefikLabel{l.key, r.addUsers(t, l)})
		case len(steps) > 1 && slices.Contains(idleMiddlewareOptions, steps[0]+"."+steps[1]):
			r.setOption(spec, steps[:1], traefikLabel{l.key, "true"})
			r.note(object.CodeNoEffect, l.key, "has no effect in Mainstay's routers")
		default:
			origins["spec"+r.setOption(spec, steps, l)] = l.key
		}
	}
	if auth := m.Spec.ForwardAuth; auth != nil {
		auth.Address = r.authAddress(t.options["forwardauth.address"])
	}
	if len(r.problems) == problems && m.Spec.BasicAuth != nil && m.Spec.BasicAuth.Secret == "" {
		r.refuse(object.CodeMissingField, t.key, "add the label traefik.http.middlewares.%s.%s", t.name, usersOption)
	}
	r.add(m, t.key).Origins = origins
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

// setHeader refuses a value from .env in a request header, which is how a backend gets a token.
func (r *routeBuilder) setHeader(headers *map[string]string, name string, l traefikLabel) {
	header := strings.ToLower(name)
	isAddress := slices.Contains(strings.Fields("host origin x-forwarded-host x-forwarded-port x-forwarded-proto "+
		"x-forwarded-prefix x-script-name"), header)
	if strings.Contains(l.name(), ".customrequestheaders.") && !isAddress && r.project.IsSecret(l.key) {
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
		ObjectMeta: r.ownedBy(t.owner, objectName(t.name)+".users"),
		StringData: map[string]string{"users": strings.Join(l.list(), "\n")},
	}
	r.add(secret, l.key)
	return secret.Name
}

// authAddress returns the address of an authentication service. Routers do not resolve the names of services, so such
// a name is replaced by that of a Service with the port.
func (r *routeBuilder) authAddress(l traefikLabel) string {
	backend, err := ingress.AuthBackend(l.value, r.namespace.Name)
	u, _ := url.Parse(l.value)
	if err != nil { // validation reports it
		return l.value
	}
	if s := r.serviceByHost(strings.ToLower(u.Hostname())); s != nil {
		port, _ := strconv.Atoi(u.Port())
		if port == 0 {
			port = map[string]int{ingress.HTTP: 80, ingress.HTTPS: 443}[u.Scheme]
		}
		u.Host = net.JoinHostPort(r.backendFor(s, int32(port), l.key), strconv.Itoa(port))
		return u.String()
	}
	if backend != nil && !strings.Contains(u.Hostname(), ".") {
		r.refuse(object.CodeInvalidReference, l.key, "names no service of this project: move the middleware's "+
			"labels to the authentication service; other projects can still use it")
	}
	return l.value
}

// serviceByHost returns the service that has a host name on a network, or nil.
func (r *routeBuilder) serviceByHost(host string) *service {
	for _, s := range r.all {
		names := []string{s.Name, s.ContainerName, s.Hostname}
		for _, network := range s.Networks {
			if network != nil {
				names = append(names, network.Aliases...)
			}
		}
		if slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, host) }) {
			return s
		}
	}
	return nil
}
