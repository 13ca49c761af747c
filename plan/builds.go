package plan

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxBuildFiles is how many changed files a plan names for one image.
const maxBuildFiles = 5

// ImageChange is a built image that a plan begins to use.
type ImageChange struct {
	Namespace  string   `json:"namespace"`
	ImageBuild string   `json:"imageBuild"` // the first one that declares it
	Titles     []string `json:"titles"`     // of all that do, such as "service shop/web"
	Image      string   `json:"image"`
	Kept       bool     `json:"kept,omitempty"` // the nodes have it, so nothing is built
	New        bool     `json:"new,omitempty"`  // it replaces no other built image
	// Settings name the inputs that change, apart from files.
	Settings []string `json:"settings,omitempty"`
	// FilesChange is set if any file does. Files has the first paths, if both commits could be compared.
	FilesChange bool     `json:"filesChange,omitempty"`
	Files       []string `json:"files,omitempty"`
	MoreFiles   int      `json:"moreFiles,omitempty"`
}

// ImageChanges lists the built images that a plan introduces, sorted by namespace and name. r is the state before it.
func ImageChanges(p Plan, r state.Reader) (changes []ImageChange) {
	var updates []*Change
	for i := range p.Changes {
		c := &p.Changes[i]
		image := fielddiff.BuiltImageOf(c.After)
		if image != "" && image != fielddiff.BuiltImageOf(c.Before) && c.Action != Record {
			updates = append(updates, c)
		}
	}
	slices.SortFunc(updates, func(a, b *Change) int {
		return cmp.Or(cmp.Compare(a.Key.Namespace, b.Key.Namespace), cmp.Compare(a.Key.Name, b.Key.Name))
	})
	for _, c := range updates {
		i := slices.IndexFunc(changes, func(other ImageChange) bool {
			return other.Image == fielddiff.BuiltImageOf(c.After)
		})
		if i < 0 {
			i, changes = len(changes), append(changes, imageChangeOf(c, r))
		}
		title := composeview.Title(c.After)
		if part := composeview.PartOf(c.After); part != nil {
			title = part.String()
		}
		changes[i].Titles = append(changes[i].Titles, title)
	}
	return changes
}

func imageChangeOf(c *Change, r state.Reader) ImageChange {
	after := &c.After.(*object.ImageBuild).Spec
	change := ImageChange{Namespace: c.Key.Namespace, ImageBuild: c.Key.Name, Image: after.Resolved.Image}
	change.Kept, change.New = isKept(r, change.Image), c.Before == nil
	if change.New {
		return change
	}
	before := &c.Before.(*object.ImageBuild).Spec
	change.FilesChange = before.Resolved.Context.Digest != after.Resolved.Context.Digest
	if c.desired != nil {
		change.SetFiles(c.desired.BuildFiles)
	}
	for name, isSame := range map[string]bool{
		"args":       maps.Equal(before.Args, after.Args),
		"Dockerfile": before.DockerfileInline == after.DockerfileInline,
		"labels":     maps.Equal(before.Labels, after.Labels),
		"options":    before.Network == after.Network && before.NoCache == after.NoCache && before.Pull == after.Pull,
		"secrets":    before.Resolved.SecretsDigest == after.Resolved.SecretsDigest,
		"target":     before.Target == after.Target,
	} {
		if !isSame {
			change.Settings = append(change.Settings, name)
		}
	}
	slices.Sort(change.Settings)
	return change
}

// isKept reports whether an image has been built, and can be copied for each architecture that it was needed for.
func isKept(r state.Reader, image string) bool {
	all := builds.Of(r, image)
	return len(all) > 0 && !slices.ContainsFunc(all, func(b *object.Build) bool { return !builds.IsUsable(b) })
}

// SetFiles names the files that cause the build.
func (c *ImageChange) SetFiles(files []string) {
	c.Files, c.MoreFiles = files[:min(len(files), maxBuildFiles)], max(0, len(files)-maxBuildFiles)
}

// buildFiles returns the changed files of each built image, as far as they are known.
func (p *Plan) buildFiles() map[string][]string {
	files := map[string][]string{}
	for i := range p.Changes {
		if c := &p.Changes[i]; c.desired != nil && len(c.desired.BuildFiles) > 0 {
			files[fielddiff.BuiltImageOf(c.desired.Object)] = c.desired.BuildFiles
		}
	}
	return files
}

// Text is the line that a plan has for the image.
func (c *ImageChange) Text() string { return c.Title() + ": " + c.Describe(display.Printable) }

// Title names the services or ImageBuilds that get the image.
func (c *ImageChange) Title() string { return display.FirstFew(c.Titles) }

// Describe says whether the image is built, and why. quote formats the path of a file.
func (c *ImageChange) Describe(quote func(string) string) string {
	switch {
	case c.Kept:
		return "needs no build, because the nodes have this image"
	case c.New:
		return "will be built"
	}
	var causes []string
	for _, name := range c.Files {
		causes = append(causes, quote(name))
	}
	if c.MoreFiles > 0 {
		causes = append(causes, display.Plural(c.MoreFiles, "more file"))
	}
	if len(c.Files) == 0 && c.FilesChange && !slices.Contains(c.Settings, "Dockerfile") {
		causes = append(causes, "its files")
	}
	for _, name := range c.Settings {
		causes = append(causes, "its "+name)
	}
	return "will be built because of " + strings.Join(causes, ", ")
}

// asComposeImage gives the change of a container's built image the key that it has in Compose.
func asComposeImage(f fielddiff.Change) fielddiff.Change {
	image, _ := strconv.Unquote(f.New)
	if object.IsBuiltImage(image) && strings.HasSuffix(f.Path, "].image") {
		f.Path = "image"
	}
	return f
}

// The values of a folded change from one built image to another. Their names are hashes, which tell a reader nothing.
const (
	previousBuild = "(previous build)"
	newBuild      = "(new build)"
)

// withoutHashes returns a copy of fields in which a change of a built image has words instead of its two names.
func withoutHashes(fields []fielddiff.Change) []fielddiff.Change {
	isBuilt := func(value string) bool { return object.IsBuiltImage(strings.Trim(value, `"`)) }
	fields = slices.Clone(fields)
	for i, f := range fields {
		if isBuilt(f.Old) && isBuilt(f.New) {
			fields[i].Old, fields[i].New = previousBuild, newBuild
		}
	}
	return fields
}
