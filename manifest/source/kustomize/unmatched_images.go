package kustomize

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
)

// imageEntry is an entry in a kustomization's images field, with a record of whether it matched any image.
type imageEntry struct {
	library.Image
	field   string
	matches func(image string) bool
	used    bool
	seen    map[string]bool // the names of the images that the entry did not match
}

func (l *layer) imageEntries() (all []*imageEntry) {
	add := func(field string, images []library.Image) {
		for i, image := range images {
			all = append(all, &imageEntry{
				Image:   image,
				field:   fmt.Sprintf("%s[%d].name", field, i),
				matches: library.ImageMatcher(image),
				seen:    map[string]bool{},
			})
		}
	}
	add("images", l.Images)
	add("imageTags", l.ImageTags)
	return all
}

// apply returns an image with the name that the entry gives it.
func (e *imageEntry) apply(image string) string {
	const limit = 1000 // the maximum number of names to keep for a suggestion
	name := object.ImageName(image)
	if !e.matches(image) {
		if len(e.seen) < limit {
			e.seen[name] = true
		}
		return image
	}
	e.used = true
	return cmp.Or(e.NewName, name) + image[len(name):]
}

// isResult reports whether a built image is what the entry asks for.
func (e *imageEntry) isResult(image string) bool {
	name := object.ImageName(image)
	return name == cmp.Or(e.NewName, e.Name) &&
		strings.Contains(image[len(name):], e.NewTag) && strings.HasSuffix(image, e.Digest)
}

// imageFindings returns a finding for each entry in the images of all layers.
func (o *origins) imageFindings() (all []source.Note) {
	entries := map[*layer][]*imageEntry{}
	for _, l := range o.build.layers {
		if len(l.Configurations)+len(l.Crds) > 0 {
			return nil // configurations and crds can declare any field to be an image
		}
		if list := l.imageEntries(); len(list) > 0 {
			entries[l] = list
		}
	}
	if len(entries) == 0 {
		return nil
	}
	var built []string
	for _, from := range o.list {
		o.applyImages(from, entries)
		if from.outcome != nil {
			built = append(built, from.outcome.images...)
		}
	}
	for _, out := range o.unmatched {
		built = append(built, out.images...)
	}
	for _, l := range o.build.layers {
		for _, e := range entries[l] {
			message := ""
			if !e.used && !slices.ContainsFunc(built, e.isResult) { // a replacement may have written the image
				message = "matches no image, so nothing is changed: " + e.advice()
			}
			all = append(all, o.build.finding(l, e.field, message))
		}
	}
	return all
}

// applyImages passes the images of an object and of its patches through the entries of its layers.
func (o *origins) applyImages(from *origin, entries map[*layer][]*imageEntry) {
	images := imagesIn(nil, from.v, "image", "reference")
	for _, l := range from.changedBy {
		for _, p := range o.patches(l) {
			if p.selects(from) {
				images = imagesIn(images, p.v, "image", "reference", "value")
			}
		}
		for _, e := range entries[l] {
			for i, image := range images {
				images[i] = e.apply(image)
			}
		}
	}
}

// advice suggests the image that an unused entry was probably meant to match.
func (e *imageEntry) advice() string {
	names := slices.Sorted(maps.Keys(e.seen))
	sameBase := func(name string) bool { return path.Base(name) == path.Base(object.ImageName(e.Name)) }
	suggestion := display.Closest(e.Name, names)
	if i := slices.IndexFunc(names, sameBase); i >= 0 {
		suggestion = names[i]
	}
	if suggestion == "" || !imageName.MatchString(suggestion) {
		return "name the image as the manifests do, with its registry and without its tag"
	}
	return fmt.Sprintf("did you mean %s?", display.Shorten(suggestion))
}

// imageName matches the names of images, but few other values that a patch may set.
var imageName = regexp.MustCompile(`^[a-z0-9][a-z0-9._:/-]*$`)
