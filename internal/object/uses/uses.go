// Package uses guesses which Services a workload connects to, from the addresses in its settings. It never reads a
// Secret. Start at Addresses.
package uses

import (
	"cmp"
	"iter"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// Settings yields the names and values of settings. An argument has no name.
type Settings = iter.Seq2[string, string]

// OfPod returns the variables and arguments of a Pod, and the entries of its object.UsesAnnotation.
func OfPod(annotations map[string]string, spec *corev1.PodSpec) Settings {
	return func(yield func(name, value string) bool) {
		for _, host := range object.SplitList(annotations[object.UsesAnnotation]) {
			if !yield("host", host) {
				return
			}
		}
		for c := range podspec.Containers(spec) {
			for _, arg := range slices.Concat(c.Command, c.Args) {
				if !yield("", arg) {
					return
				}
			}
			for i := range c.Env {
				if !yield(c.Env[i].Name, c.Env[i].Value) {
					return
				}
			}
		}
	}
}

// OfConfigMaps returns the variables that a Pod gets from ConfigMaps. Many Pods share those without using them all.
func OfConfigMaps(spec *corev1.PodSpec, dataOf func(configMap string) map[string]string) Settings {
	variables := map[string]string{}
	for c := range podspec.Containers(spec) {
		for _, from := range c.EnvFrom {
			if from.ConfigMapRef != nil {
				maps.Copy(variables, dataOf(from.ConfigMapRef.Name))
			}
		}
		for _, e := range c.Env {
			if from := e.ValueFrom; from != nil && from.ConfigMapKeyRef != nil {
				variables[e.Name] = dataOf(from.ConfigMapKeyRef.Name)[from.ConfigMapKeyRef.Key]
			}
		}
	}
	return maps.All(variables)
}

// OfDocument returns the texts in decoded JSON of any kind, such as a chart's values. Each line of a file counts.
func OfDocument(document any) Settings {
	return func(yield func(name, value string) bool) { walk("", document, yield) }
}

// settingLine matches a line such as `host: db` or `HOST="db"`.
var settingLine = regexp.MustCompile(`([\w.-]+)["']?\s*[:=]\s*["']?([^\s"',;]+)`)

func walk(name string, node any, yield func(name, value string) bool) (more bool) {
	switch node := node.(type) {
	case string:
		if name == "args" && strings.Contains(node, ".") { // it may be SERVICE.NAMESPACE
			name = "host"
		}
		for line := range strings.SplitSeq(node, "\n") {
			setting := settingLine.FindStringSubmatch(line)
			if !yield(name, line) || setting != nil && !yield(setting[1], setting[2]) {
				return false
			}
		}
	case []any:
		return !slices.ContainsFunc(node, func(item any) bool { return !walk(name, item, yield) })
	case map[string]any:
		variable, _ := node["name"].(string)
		for key, child := range node {
			switch key {
			case "image": // its tag looks like a port
				continue
			case "value":
				key = cmp.Or(variable, name)
			}
			if !walk(key, child, yield) {
				return false
			}
		}
	}
	return true
}

// Address is a host that a setting names.
type Address struct {
	Host string
	Port int32 // 0 if the setting has none
}

const (
	// maxSettingLength limits the length of the values that are searched for addresses.
	maxSettingLength = 1 << 10
	hostPattern      = `([a-z0-9](?:[-a-z0-9._]*[a-z0-9])?)`
)

var (
	// addressPattern finds the host of a URL, of HOST:PORT, and of host=HOST.
	addressPattern = regexp.MustCompile(`://(?:[^/@\s]*@)?` + hostPattern + `(?:[:/?,\s]|$)` +
		`|(?:^|[\s,=(])` + hostPattern + `:\d{2,5}\b` +
		`|\bhost=` + hostPattern)
	// hostPortPattern finds HOST:PORT, and also USER:PASSWORD@ if the password begins with digits.
	hostPortPattern = regexp.MustCompile(hostPattern + `:(\d{2,5})\b([^/@\s]*@)?`)
	// hostSetting matches the names of settings whose whole value is a host, such as DB_HOST.
	hostSetting = regexp.MustCompile(`(?i)(host|hostname|server|addr|address|endpoint)$`)
)

// Addresses returns the addresses in settings. A bare word counts only if its setting's name says that it is a host.
func Addresses(settings Settings) (addresses []Address) {
	for name, value := range settings {
		if len(value) > maxSettingLength {
			continue
		}
		if hostSetting.MatchString(name) || strings.Contains(value, ".svc") {
			addresses = append(addresses, Address{Host: value})
		}
		for _, match := range addressPattern.FindAllStringSubmatch(value, -1) {
			host := cmp.Or(match[1:]...)
			addresses = append(addresses, Address{host, portAfter(host, value)})
		}
	}
	return addresses
}

func portAfter(host, value string) int32 {
	for _, match := range hostPortPattern.FindAllStringSubmatch(value, -1) {
		port, err := strconv.ParseUint(match[2], 10, 16)
		if err == nil && match[1] == host && match[3] == "" {
			return int32(port)
		}
	}
	return 0
}

// ShortHost returns the host without the cluster's domain.
func (a Address) ShortHost() string {
	host := a.Host
	for _, suffix := range []string{".", ".cluster.local", ".svc"} {
		host = strings.TrimSuffix(host, suffix)
	}
	return host
}

// Services returns the Services that the address may stand for in a namespace, in the order in which DNS tries them.
func (a Address) Services(namespace string) (services []types.NamespacedName) {
	add := func(namespace, name string) {
		services = append(services, types.NamespacedName{Namespace: namespace, Name: name})
	}
	switch labels := strings.Split(a.ShortHost(), "."); len(labels) {
	case 1:
		add(namespace, labels[0])
	case 2: // SERVICE.NAMESPACE, or POD.SERVICE
		add(labels[1], labels[0])
		if _, _, isPod := object.SplitOrdinal(labels[0]); isPod {
			add(namespace, labels[1])
		}
	case 3: // POD.SERVICE.NAMESPACE
		add(labels[2], labels[1])
	}
	return services
}
