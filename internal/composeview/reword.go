package composeview

import (
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Finder returns an object, or nil if it does not exist.
type Finder func(kind object.Kind, namespace, name string) object.Object

var (
	// mention matches how messages name an object: Job shop/init, claim data, persistentvolumeclaim "data".
	mention = regexp.MustCompile(`\b(Deployment|DaemonSet|Job|Service|(?i:persistentvolumeclaim|claim)) ` +
		`(?:"([^"]+)"|(?:([a-z0-9-]+)/)?([a-z0-9](?:[a-z0-9.-]*[a-z0-9])?))( to roll out)?`)
	containerMention = regexp.MustCompile(`\bcontainer [\w-]+`)
	podWord          = regexp.MustCompile(`\bPod(s?)\b`)
	phrases          = strings.NewReplacer(
		"Readiness probe failed", "healthcheck failed",
		"CrashLoopBackOff", "restarting",
		"Job has reached the specified backoff limit of", "its restart policy limits retries to",
		" failed pod", " failed run",
		"the claim has the annotation mainstay.dev/", "it has x-mainstay.",
		"the claim has no volume", "it has not been created",
		"the claim's size", "its x-mainstay.size",
		"the claim ", "the volume ",
		"the volume of volume ", "volume ",
		"scale its workloads", "scale its services",
		"change its template to run it again", "run it again with `mainstay restart`",
	)
)

// Reword returns a message in Compose's words. Each object of a project that the message names becomes its service or
// volume. If the message is about a project, its other terms change too: see Terms.
//
// The message is about an object, which may be nil, and about the first object that it names. A name without a
// namespace is in that of the object before it.
func Reword(about object.Object, message string, find Finder) string {
	namespace, isCompose, isFirst := "", false, true
	if about != nil {
		namespace, isCompose = about.GetNamespace(), PartOf(about) != nil
	}
	message = mention.ReplaceAllStringFunc(message, func(text string) string {
		m := mention.FindStringSubmatch(text)
		if m[3] != "" {
			namespace = m[3]
		}
		obj := find(mentionedKind(m[1]), namespace, m[2]+m[4])
		if obj == nil {
			return text
		}
		part := NamedPart(obj)
		isCompose, isFirst = isCompose || isFirst && part != nil, false
		if part == nil {
			return text
		}
		name := part.String()
		if m[3] == "" {
			name = part.Kind + " " + part.Name
		}
		if m[1] == "Claim" { // it begins a sentence
			name = "V" + name[1:]
		}
		return name + strings.Replace(m[5], "roll out", "become healthy", 1)
	})
	if !isCompose {
		return message
	}
	return Terms(containerMention.ReplaceAllStringFunc(message, func(text string) string {
		return "container " + ServiceOf(namespace, strings.TrimPrefix(text, "container "), find)
	}))
}

// ServiceOf returns Compose's name for the service that a container of a project runs. The Service of the container's
// name has it. Without one, the result is the container's name.
func ServiceOf(namespace, container string, find Finder) string {
	if part := NamedPart(find(object.KindFor[*corev1.Service](), namespace, container)); part != nil {
		return part.Name
	}
	return container
}

func mentionedKind(word string) object.Kind {
	if strings.EqualFold(word, "claim") {
		word = "PersistentVolumeClaim"
	}
	kind, _ := object.ByName(word)
	return kind
}

// Terms replaces the terms of Kubernetes in a message about a Compose project. A Pod is a replica of a service.
func Terms(message string) string {
	return phrases.Replace(podWord.ReplaceAllString(message, "replica$1"))
}

// EventMessage returns the message of an Event about a Pod, which may be nil. What a healthcheck wrote is unchanged.
func EventMessage(e *corev1.Event, pod *corev1.Pod) string {
	if pod == nil || PartOf(pod) == nil {
		return e.Message
	}
	own, _, _ := strings.Cut(e.Message, ": ")
	return Terms(own) + e.Message[len(own):]
}

// NamedPart returns the service or volume by which users know an object, or nil. obj may be nil. Unlike PartOf, it
// takes the claim for the VOLUMEs of an image for a volume, and a Pod for no service.
func NamedPart(obj object.Object) *Part {
	if obj == nil {
		return nil
	}
	switch part, kind := PartOf(obj), object.KindOf(obj).Kind; {
	case part == nil, kind == "Pod":
	case kind == "PersistentVolumeClaim" && part.Kind != Volume:
		return &Part{Kind: Volume, Project: part.Project, Name: obj.GetName()}
	case part.Kind == Service, part.Kind == Volume:
		return part
	}
	return nil
}

// Argument returns PROJECT/SERVICE, by which commands take a service. It returns "" if the part is no service, or if
// commands would read that as KIND/NAME. p may be nil.
func (p *Part) Argument() string {
	if p == nil || p.Kind != Service {
		return ""
	}
	if _, isKind := object.ByName(p.Project); isKind {
		return ""
	}
	return p.Project + "/" + p.Name
}
