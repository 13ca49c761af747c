package simulation

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// replacedVolumeNotes returns the active commit's notes about replaced volumes, one a line.
func (c *projectCluster) replacedVolumeNotes() string {
	var messages []string
	for _, note := range c.activeRevision().Notes() {
		if note.Code == object.CodeReplacedVolume {
			messages = append(messages, note.Message)
		}
	}
	return strings.Join(messages, "\n")
}

// volumeOf returns the volume of a claim of the project, or "".
func (c *projectCluster) volumeOf(name string) string {
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](c.view(), state.Key{Namespace: "shop", Name: name})
	if !ok {
		return ""
	}
	return claim.Spec.VolumeName
}

// quotedLine returns the first trailer with a key that a text quotes.
func quotedLine(t *testing.T, text, key string) string {
	t.Helper()
	_, rest, found := strings.Cut(text, `"`+key+": ")
	if !found {
		t.Fatalf("want a line %s in: %s", key, text)
	}
	value, _, _ := strings.Cut(rest, `"`)
	return key + ": " + value
}

func projectWithVolume(service, volume string) string {
	return "volumes: {" + volume + ": }\nservices: {" + mounting(service, volume+":/a") + "}\n"
}

func TestP13NoteOfAReplacedVolumeBringsItsDataBack(t *testing.T) {
	for _, service := range []string{"web", "renamed"} {
		t.Run(service, func(t *testing.T) {
			runProject(t, projectWithVolume("web", "one"), func(t *testing.T, c *projectCluster) {
				data, files := c.volumeOf("one"), projectFiles(projectWithVolume(service, "two"), "")
				c.commit(files, "rename")
				c.commit(files, "take the data along\n\n"+quotedLine(t, c.replacedVolumeNotes(), "Rename-Volume"))
				if got := c.volumeOf("two"); got != data {
					t.Errorf("the claim has volume %s, want %s", got, data)
				}
			})
		})
	}
}

func TestP13IntendedChangeOfAVolumeGetsNoNote(t *testing.T) {
	one, two := projectWithVolume("web", "one"), projectWithVolume("web", "two")
	both := "volumes: {one: , two: }\nservices: {" + mounting("web", "two:/a") + mounting("app", "one:/a") + "}"
	type commit struct{ compose, trailer string }
	for name, commits := range map[string][]commit{
		"a rename":                {{two, "Rename-Volume: shop/one shop/two"}},
		"a rename's revert":       {{two, "Rename-Volume: shop/one shop/two"}, {one, ""}},
		"a revert":                {{two, ""}, {one, ""}},
		"a deletion":              {{two, "Delete-Volume: shop/one"}},
		"the volume stays in use": {{both, ""}},
	} {
		t.Run(name, func(t *testing.T) {
			runProject(t, one, func(t *testing.T, c *projectCluster) {
				for _, next := range commits {
					c.commit(projectFiles(next.compose, ""), "change\n\n"+next.trailer)
				}
				head, notes := c.head(), c.replacedVolumeNotes()
				if head.Phase != object.RevisionConverged || notes != "" {
					t.Errorf("the commit is %s: %s\n%s", head.Phase, head.Message, notes)
				}
			})
		})
	}
}

func TestP13HoldOfARenamedServiceSaysHowToKeepItsData(t *testing.T) {
	runProject(t, "services: {db: {image: app:2}}", func(t *testing.T, c *projectCluster) {
		data := c.volumeOf("db.image")
		c.push("services: {store: {image: app:2}, cache: {image: app:1}}", "")
		if line := quotedLine(t, c.head().Message, "Rename-Volume"); !strings.Contains(line, "shop/NEW-NAME.image") {
			t.Errorf("either new service may be the renamed one, but the line is %s", line)
		}
		files := projectFiles("services: {store: {image: app:2}}", "")
		c.commit(files, "rename")
		c.commit(files, "take the data along\n\n"+quotedLine(t, c.head().Message, "Rename-Volume"))
		if head := c.head(); head.Phase != object.RevisionConverged || c.volumeOf("store.image") != data {
			t.Errorf("the commit is %s: %s\n%s", head.Phase, head.Message, c.describe())
		}
	})
}
