package logins

import (
	"cmp"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"k8s.io/kubernetes/pkg/credentialprovider"
)

// entry is a login for all images under a registry or path prefix.
type entry struct {
	place string // a registry, perhaps with a port and part of a path; "*" stands for one part of the registry's name
	login login
}

// hub is Docker Hub's name in full image names.
const hub = "docker.io"

// hubNames are Docker Hub's other names, which configurations use.
var hubNames = []string{"index.docker.io", "registry-1.docker.io", "registry.hub.docker.com", "hub.docker.com"}

// placeOf returns the place that a configuration's key stands for. The key is a registry's name, or a URL that may
// contain the protocol's version.
func placeOf(key string) string {
	key = strings.TrimPrefix(strings.TrimPrefix(key, "https://"), "http://")
	host, path, _ := strings.Cut(key, "/")
	if first, rest, _ := strings.Cut(path, "/"); first == "v1" || first == "v2" {
		path = rest
	}
	if slices.Contains(hubNames, host) {
		host = hub
	}
	if path == "" {
		return host
	}
	return host + "/" + path
}

// matching returns the entries for an image.
func matching(entries []entry, image reference.Named) []entry {
	return slices.DeleteFunc(slices.Clone(entries), func(e entry) bool {
		ok, err := credentialprovider.URLsMatchStr(e.place, image.Name())
		return err != nil || !ok
	})
}

// mostSpecificFirst sorts entries as the kubelet does: in reverse order, so that longer paths come before shorter ones,
// and names before "*".
func mostSpecificFirst(entries []entry) []entry {
	slices.SortStableFunc(entries, func(a, b entry) int { return cmp.Compare(b.place, a.place) })
	return entries
}
