package fetch

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/distribution/reference"
	registry "oras.land/oras-go/v2/registry/remote"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// imageType is the type of a request for an image's digest. Its Revision is a tag, and its Version is "" or a pattern
// of tags in which * stands for a number. Its Download has no bytes.
const imageType remote.Type = "image"

// Step says how far a version tag may move.
type Step int

// The steps. Each is the number of leading parts that a version keeps.
const (
	SameTag Step = iota
	Minor        // 1.2.3 may become 1.4.0
	Patch        // 1.2.3 may become 1.2.5
)

// NewestImage returns the highest tag within a step of an image's tag, and the digest that it has now. For an image of
// several architectures, that is the digest of the index. Registries limit downloads of manifests, so it avoids
// them.
func (u *User) NewestImage(ctx context.Context, name, tag string, step Step) (newest, digest string, err error) {
	named, err := reference.ParseNormalizedNamed(name)
	if err != nil {
		return "", "", remote.Errorf(object.CodeInvalidValue, "%s is not the name of an image", name)
	}
	u.setUp()
	ref := remote.Ref{Type: imageType, URL: "oci://" + named.Name(), Version: step.pattern(tag), Revision: tag}
	download, err := u.download(ctx, remote.Request{Ref: ref})
	return download.Resolved, download.Source, err
}

// versionTag splits a tag such as v1.25.3-alpine into its prefix, its version and its suffix.
var versionTag = regexp.MustCompile(`^(\D*)(\d+(?:\.\d+)+)(.*)$`)

// pattern returns the tags that a step may reach, or "" if the tag cannot move. They have the same prefix, suffix and
// number of parts, since 1.25 and 1.25-alpine are tags with other meanings than 1.25.3.
func (s Step) pattern(tag string) string {
	match := versionTag.FindStringSubmatch(tag)
	if s == SameTag || match == nil {
		return ""
	}
	parts := strings.Split(match[2], ".")
	if len(parts) <= int(s) {
		return ""
	}
	for i := int(s); i < len(parts); i++ {
		parts[i] = "*"
	}
	return match[1] + strings.Join(parts, ".") + match[3]
}

// highestTag returns the highest of the tags that match a pattern, but no lower one than current, which matches too.
func highestTag(tags []string, pattern, current string) string {
	matcher := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, `(\d+)`) + "$")
	numbers := func(tag string) (all []uint64) {
		for i, text := range matcher.FindStringSubmatch(tag) {
			if i > 0 {
				n, _ := strconv.ParseUint(text, 10, 64) // too many digits yield the highest number
				all = append(all, n)
			}
		}
		return all
	}
	compare := func(a, b string) int { return slices.Compare(numbers(a), numbers(b)) }
	return slices.MaxFunc(append([]string{current}, tags...), compare)
}

// image resolves a request of imageType. Like Docker, it accepts plain HTTP from a registry on this machine.
func (s *session) image(ctx context.Context, repo *registry.Repository) (remote.Download, error) {
	download, err := s.resolveImage(ctx, repo)
	address, _ := netip.ParseAddr(s.url.Hostname())
	isLocal := address.IsLoopback() || s.url.Hostname() == "localhost"
	if errors.Is(err, http.ErrSchemeMismatch) && isLocal {
		repo.PlainHTTP = true
		return s.resolveImage(ctx, repo)
	}
	return download, err
}

func (s *session) resolveImage(ctx context.Context, repo *registry.Repository) (none remote.Download, err error) {
	tag := s.Revision
	if s.Version != "" {
		tags, err := s.tags(ctx, repo)
		if err != nil {
			return none, err
		}
		tag = highestTag(tags, s.Version, s.Revision)
	}
	digest, err := digestOf(ctx, repo, tag)
	return remote.Download{Resolved: tag, Source: digest}, err
}

// digestOf returns the digest of a tag. Like Docker, it computes one that the registry does not send.
func digestOf(ctx context.Context, repo *registry.Repository, tag string) (string, error) {
	descriptor, err := repo.Resolve(ctx, tag)
	lacksHeader := err != nil && strings.Contains(err.Error(), "Docker-Content-Digest") // the error has no type
	if !lacksHeader {
		return descriptor.Digest.String(), err
	}
	descriptor, manifest, err := repo.FetchReference(ctx, tag)
	if err != nil {
		return "", err
	}
	return descriptor.Digest.String(), manifest.Close()
}
