package decode

import (
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// composeRenderer is the source.Renderer of a Compose project.
type composeRenderer interface {
	// Key returns the key that the value at a position comes from, such as services.web.ports[0].
	Key(pos yamltree.Position) string
	Settings() []source.Setting
}

// IsFromCompose reports whether the object is generated from a Compose project.
func (d *Declaration) IsFromCompose() bool {
	if d.File == nil {
		return false
	}
	_, ok := d.File.Renderer.(composeRenderer)
	return ok
}

// ComposeKey returns the key that a field comes from. The object must be from a Compose project.
func (d *Declaration) ComposeKey(field string) string {
	return d.File.Renderer.(composeRenderer).Key(d.positionOf(field))
}

// ComposeSettings returns what the files of the object's project set. The object must be from a Compose project.
func (d *Declaration) ComposeSettings() []source.Setting {
	return d.File.Renderer.(composeRenderer).Settings()
}

// composeKeys returns Rejected.ComposeKeys for the problems of an object.
func (d *Decoder) composeKeys(v *yamltree.Value, problems []object.Problem) map[string]string {
	if d.file == nil {
		return nil
	}
	renderer, ok := d.file.Renderer.(composeRenderer)
	if !ok {
		return nil
	}
	keys := map[string]string{}
	for _, p := range problems {
		_, pos, _ := v.Lookup(p.Field)
		keys[p.Field] = renderer.Key(pos)
	}
	return keys
}
