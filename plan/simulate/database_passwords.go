package simulate

import (
	"iter"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/reload"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
)

// passwordVariable matches the variables that the usual images read only to create a database.
var passwordVariable = regexp.MustCompile(`^(POSTGRES(QL)?|MARIADB|MYSQL|MONGO_INITDB)_` +
	`(ROOT_|POSTGRES_)?PASSWORD(_FILE)?$`)

// password is the value of a passwordVariable.
type password struct {
	holder object.Subject // the workload itself, a Secret or a ConfigMap
	key    string
	value  string
}

// passwordWarnings compares two values only if they are in the same field, as the plan itself does. Otherwise a commit
// could test a guess of a secret value (P11).
func (u workloadUpdate) passwordWarnings(old, c *corev1.Container) (texts []string) {
	before, after := u.before.passwordsOf(old), u.after.passwordsOf(c)
	for _, name := range slices.Sorted(maps.Keys(after)) {
		was, wasSet := before[name]
		is, verb := after[name], "gets"
		change := u.changes[is.holder]
		switch {
		case !wasSet:
			continue
		case was.holder != is.holder || was.key != is.key:
			verb = "may get"
		case was.value == is.value || change == nil:
			continue
		case change.Placeholders:
			verb = "may get"
		}
		texts = append(texts, verb+" another "+name+
			", but a database that exists keeps its password, so its clients would be refused")
	}
	return texts
}

// passwordsOf returns the passwords of a container, by the name of their variable without _FILE.
func (w workloadAt) passwordsOf(c *corev1.Container) map[string]password {
	all := map[string]password{}
	add := func(name string, p password) {
		if !passwordVariable.MatchString(name) {
			return
		}
		name, isFile := strings.CutSuffix(name, "_FILE")
		if isFile {
			p = w.mountedFile(c, p.value)
		}
		all[name] = p
	}
	for _, from := range c.EnvFrom {
		for ref := range referencesOf(corev1.Container{EnvFrom: []corev1.EnvFromSource{from}}) {
			for key := range w.dataOf(ref) {
				add(from.Prefix+key, w.entry(ref, key))
			}
		}
	}
	for _, env := range c.Env {
		p := password{holder: object.SubjectOf(w.Object), value: env.Value}
		for ref := range referencesOf(corev1.Container{Env: []corev1.EnvVar{env}}) {
			p = w.entry(ref, ref.Key)
		}
		add(env.Name, p)
	}
	return all
}

func referencesOf(c corev1.Container) iter.Seq[podspec.Reference] {
	return podspec.References(&corev1.PodSpec{Containers: []corev1.Container{c}})
}

// mountedFile returns the entry of a Secret that a container has at a path, or the zero value.
func (w workloadAt) mountedFile(c *corev1.Container, file string) (found password) {
	for _, m := range c.VolumeMounts {
		rest, isBelow := strings.CutPrefix(file+"/", path.Clean(m.MountPath)+"/")
		if !isBelow {
			continue
		}
		inVolume := path.Join(m.SubPath, rest)
		for _, secret := range secretsOf(&w.template().Spec, m.Name) {
			ref := podspec.Reference{Kind: "Secret", Name: secret.Name}
			if _, exists := w.dataOf(ref)[inVolume]; exists && len(secret.Items) == 0 {
				found = w.entry(ref, inVolume)
			}
			i := slices.IndexFunc(secret.Items, func(item corev1.KeyToPath) bool { return item.Path == inVolume })
			if i >= 0 {
				found = w.entry(ref, secret.Items[i].Key)
			}
		}
	}
	return found
}

// secretsOf returns the Secrets in one of a Pod's volumes.
func secretsOf(spec *corev1.PodSpec, volume string) (all []corev1.SecretProjection) {
	for _, v := range spec.Volumes {
		switch {
		case v.Name != volume:
		case v.Secret != nil:
			name := corev1.LocalObjectReference{Name: v.Secret.SecretName}
			all = append(all, corev1.SecretProjection{LocalObjectReference: name, Items: v.Secret.Items})
		case v.Projected != nil:
			for _, source := range v.Projected.Sources {
				if source.Secret != nil {
					all = append(all, *source.Secret)
				}
			}
		}
	}
	return all
}

func (w workloadAt) entry(ref podspec.Reference, key string) password {
	holder := object.Subject{Kind: ref.Kind, Namespace: w.GetNamespace(), Name: ref.Name}
	return password{holder: holder, key: key, value: w.dataOf(ref)[key]}
}

func (w workloadAt) dataOf(ref podspec.Reference) map[string]string {
	kind, _ := object.ByName(ref.Kind)
	holder, _ := state.GetKind(w, kind, state.Key{Namespace: w.GetNamespace(), Name: ref.Name})
	return reload.DataOf(holder)
}
