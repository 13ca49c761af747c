package composeview

import (
	"crypto/sha256"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

// ImageClaimSuffix ends the name of the claim for the VOLUMEs of an image.
const ImageClaimSuffix = ".image"

// AnonymousVolumePrefix begins the name of each Pod's volume that has an AnonymousClaim.
const AnonymousVolumePrefix = "anonymous--"

// ObjectName returns a name of Compose as a DNS label. A name that is too long ends in a hash.
func ObjectName(name string) string {
	label := strings.Trim(strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || '0' <= r && r <= '9' {
			return r
		}
		return '-'
	}, strings.ToLower(name)), "-")
	if label != "" && len(label) <= validation.DNS1123LabelMaxLength {
		return label
	}
	suffix := "-" + ShortHash(name)
	return strings.TrimLeft(label[:min(len(label), validation.DNS1123LabelMaxLength-len(suffix))]+suffix, "-")
}

// UniqueName returns a part of a DNS label that resembles id, and differs for each id.
func UniqueName(id string) string {
	const maxLength = 40
	name := ObjectName(id)
	return strings.Trim(name[max(0, len(name)-maxLength):], "-") + "-" + ShortHash(id)
}

// ShortHash returns eight hexadecimal digits that depend on a name.
func ShortHash(name string) string {
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%x", sum[:4])
}

// SplitDirectory splits a relative path such as ./data/db after its first name. All paths with the same top share a
// claim.
func SplitDirectory(relative string) (top, rest string) {
	steps := strings.Split(relative, "/")
	end := 1 + slices.IndexFunc(steps, func(step string) bool { return step != "." && step != ".." })
	if end == 0 { // the project's own directory, or one above it
		return relative, ""
	}
	return strings.Join(steps[:end], "/"), path.Join(steps[end:]...)
}

// DirectoryClaim returns the claim for a top of SplitDirectory.
func DirectoryClaim(top string) string {
	if plain := ObjectName(top); top == "./"+plain {
		return "dir." + plain
	}
	return "dir." + UniqueName(top)
}

// AnonymousClaim returns the claim for a path of a service that has no source.
func AnonymousClaim(service, target string) string {
	return ObjectName(service) + "." + UniqueName(target)
}

var (
	composeName = regexp.MustCompile(`^[a-zA-Z0-9][\w.-]*$`)
	// topDirectory matches . and ./data, but not ./data/db, which is only a part of a volume.
	topDirectory = regexp.MustCompile(`^(\.\.?|(\./|(\.\./)+)[^/]+)$`)
)

// NameOf returns the name of the object for a name of Compose, such as db-data for db_data. It changes neither a name
// that an object may have, nor one that Compose would reject.
func NameOf(name string) string {
	if len(validation.IsDNS1123Subdomain(name)) == 0 || !composeName.MatchString(name) {
		return name
	}
	if service, ok := strings.CutSuffix(name, ImageClaimSuffix); ok {
		return ObjectName(service) + ImageClaimSuffix
	}
	return ObjectName(name)
}

// ParseVolume returns the claim in NAMESPACE/CLAIM or PROJECT/VOLUME. VOLUME is a name, a relative path such as ./data,
// or SERVICE:PATH. The result depends on no object, because the claim may be gone.
func ParseVolume(text string) (namespace, claim string, ok bool) {
	project, volume, _ := strings.Cut(text, "/")
	namespace, claim = NameOf(project), NameOf(volume)
	if service, target, isAnonymous := strings.Cut(volume, ":/"); isAnonymous && composeName.MatchString(service) {
		claim = AnonymousClaim(service, "/"+target)
	} else if topDirectory.MatchString(volume) {
		claim = DirectoryClaim(volume)
	}
	ok = len(validation.IsDNS1123Label(namespace))+len(validation.IsDNS1123Subdomain(claim)) == 0
	return namespace, claim, ok && project == strings.ToLower(project)
}

// VolumeName returns a name of a claim that ParseVolume accepts: PROJECT/VOLUME if possible.
func VolumeName(claim metav1.Object) string {
	if part := PartOf(claim); part != nil && !strings.ContainsAny(part.Name, " @") {
		for _, text := range []string{part.Project + "/" + part.Name, part.Project + "/" + claim.GetName()} {
			if namespace, name, _ := ParseVolume(text); namespace == claim.GetNamespace() && name == claim.GetName() {
				return text
			}
		}
	}
	return claim.GetNamespace() + "/" + claim.GetName()
}
