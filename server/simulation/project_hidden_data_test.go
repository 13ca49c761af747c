package simulation

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func (c *projectCluster) head() object.RevisionStatus {
	revision, _ := state.Get[*object.Revision](c.view(), state.Key{Name: c.git.head.String()[:len(c.active())]})
	return revision.Status
}

func (c *projectCluster) active() string { return tables.Cluster(c.view()).Status.Revision }

// mountChange is a commit that changes the services of a project.
type mountChange struct {
	before, after string // the services
	message       string
	held          string // the services that must be confirmed, or ""
	path          string // a path that the reason names
}

func (tc mountChange) run(t *testing.T) {
	project := func(services string) string { return "volumes: {one: , two: }\nservices: {" + services + "}\n" }
	runProject(t, project(tc.before), func(t *testing.T, c *projectCluster) {
		c.git.commit(projectFiles(project(tc.after), ""), "change\n\n"+tc.message)
		c.settle()
		if tc.held != "" {
			head, confirm := c.head(), "Replace-Mounts: "+tc.held+" (cluster lives@main)"
			namesPath := strings.Contains(head.Message, tc.path)
			if head.Phase != object.RevisionHeld || head.Confirm != confirm || !namesPath {
				t.Fatalf("the commit is %s (%s; %s), want it held for %s",
					head.Phase, head.Message, head.Confirm, tc.path)
			}
			c.git.commit(projectFiles(project(tc.after), ""), "confirm\n\n"+confirm)
			c.settle()
		}
		if head := c.head(); head.Phase != object.RevisionConverged {
			t.Errorf("the commit is %s: %s\n%s", head.Phase, head.Message, c.describe())
		}
	})
}

// mounting returns a service whose image has no VOLUME.
func mounting(name, volumes string) string {
	return name + ": {image: app:1, volumes: [" + volumes + "]}, "
}

func TestP13FolderThatGetsAnotherVolumeIsHeld(t *testing.T) {
	whole, uploads := mounting("app", ".:/app"), mounting("web", "./uploads:/srv")
	for name, tc := range map[string]mountChange{
		"a folder is split off": {before: whole, after: whole + uploads, held: "shop/app, shop/web", path: "/srv"},
		"a read-only folder is split off": {
			before: whole, after: whole + mounting("web", "./uploads:/srv:ro"),
			held: "shop/app, shop/web", path: "/app/uploads",
		},
		"a folder is joined": {before: whole + uploads, after: whole, held: "shop/app", path: "/app/uploads"},
		"a folder replaces the project": {
			before: whole + uploads, after: mounting("web", "./uploads:/srv, ./logs:/logs"),
			held: "shop/web", path: "/logs",
		},
		"the project replaces a folder": {
			before: uploads, after: whole, held: "shop/app, shop/web", path: "shop/app:/app/uploads",
		},
		"another part of a volume": {
			before: whole + mounting("web", "./data/a:/a"), after: whole + mounting("web", "./data/a:/a, ./data/b:/b"),
			held: "shop/app, shop/web", path: "/app/data/b",
		},
		"a read-only project loses a folder": {
			before: mounting("app", ".:/app:ro") + uploads, after: mounting("app", ".:/app:ro"),
			held: "shop/app", path: "/app/uploads",
		},
		"a file becomes a folder": {
			before: mounting("web", "./a.db:/a"), after: mounting("web", "./a.db/:/a"), held: "shop/web", path: "/a",
		},
		"a folder becomes a file": {
			before: mounting("web", "./a.db/:/a"), after: mounting("web", "./a.db:/a"), held: "shop/web", path: "/a",
		},
		"the project is added":    {before: uploads, after: whole + uploads},
		"the project is removed":  {before: whole + uploads, after: uploads},
		"a folder in a folder":    {before: uploads, after: uploads + mounting("app", "./uploads/new:/new")},
		"another folder":          {before: uploads, after: mounting("web", "./other:/srv")},
		"another named volume":    {before: mounting("web", "one:/srv"), after: mounting("web", "two:/srv")},
		"a volume over a folder":  {before: whole, after: mounting("app", ".:/app, /app/node_modules")},
		"no volume over a folder": {before: mounting("app", ".:/app, /app/node_modules"), after: whole},
	} {
		t.Run(name, tc.run)
	}
}

// The image has no VOLUME, so the service would go on writing, but into its container.
func TestP13RemovedMountIsHeld(t *testing.T) {
	held := func(before, after string) mountChange {
		const reason = "it would leave shop/web:/a without a volume"
		return mountChange{
			before: mounting("web", before),
			after:  mounting("web", after),
			held:   "shop/web",
			path:   reason,
		}
	}
	for name, tc := range map[string]mountChange{
		"a named volume":      held("one:/a", ""),
		"an anonymous volume": held("/a", ""),
		"a folder":            held("./a:/a", ""),
		"one of two mounts":   held("one:/a, two:/b", "two:/b"),
		"a mistyped target":   held("one:/a", "one:/aa"),
		"a deeper target":     held("one:/a", "one:/a/b"),
		"a tmpfs":             held("one:/a", "{type: tmpfs, target: /a}"),
		"a tmpfs inside": {
			before: mounting("web", "one:/a"), after: mounting("web", "one:/a, {type: tmpfs, target: /a/b}"),
			held: "shop/web", path: "shop/web:/a/b",
		},
		"a read-only mount": {before: mounting("web", "one:/a:ro"), after: mounting("web", "")},
		"a volume above it": {before: mounting("web", "one:/a, two:/a/b"), after: mounting("web", "one:/a")},
		"the whole service": {before: mounting("web", "one:/a") + mounting("app", ""), after: mounting("app", "")},
	} {
		t.Run(name, tc.run)
	}
}

func TestP13RenamedServiceWithoutItsMountIsHeld(t *testing.T) {
	web := mounting("web", "one:/a")
	for name, tc := range map[string]mountChange{
		"without the mount":  {before: web, after: mounting("app", ""), held: "shop/web", path: "shop/web:/a"},
		"with another image": {before: web, after: "app: {image: slow:1}", held: "shop/web", path: "add shop/app"},
		"with data in a VOLUME": {
			before: "db: {image: app:2}", after: "store: {image: app:2}",
			held: "shop/db", path: "shop/db:" + runtimetest.VolumePath,
		},
		"with that data on a named volume": {
			before: "db: {image: app:2}", after: "store: {image: app:2, volumes: [one:" + runtimetest.VolumePath + "]}",
			message: "Rename-Volume: shop/db.image shop/one", // the files are in a subdirectory of that volume
			held:    "shop/db", path: "shop/db:" + runtimetest.VolumePath,
		},
		"with the mount":     {before: web, after: mounting("app", "one:/a")},
		"only a new line":    {before: web, after: mounting("app", "") + "\n  " + web},
		"without its source": {before: web, after: mounting("app", "/a"), held: "shop/web", path: "shop/web:/a"},
		"one of two forgets it": {
			before: web + mounting("jobs", ""), after: mounting("site", "") + mounting("worker", "one:/a"),
			held: "shop/web", path: "add shop/site without",
		},
		"split in two": {before: web, after: mounting("app", "one:/a") + mounting("cron", "one:/a")},
	} {
		t.Run(name, tc.run)
	}
}

func TestP13RenamedServiceTakesItsImageVolumeAlong(t *testing.T) {
	const before, line = "services: {db: {image: app:2}}", "rename\n\nRename-Volume: shop/db.image shop/store.image"
	for _, image := range []string{"app:2", "app:1"} {
		t.Run(image, func(t *testing.T) {
			runProject(t, before, func(t *testing.T, c *projectCluster) {
				volumes := c.volumeNames()
				wantData := func(service string) {
					t.Helper()
					if head := c.head(); head.Phase != object.RevisionConverged {
						t.Fatalf("the commit is %s: %s\n%s", head.Phase, head.Message, c.describe())
					}
					c.want(service + " runs on n1\n" + service + ".image is Bound on n1")
					c.wantVolumes(volumes)
				}
				c.commit(projectFiles("services: {store: {image: "+image+"}}", ""), line)
				wantData("store")
				isReported := strings.Contains(fmt.Sprint(c.health()), health.ReasonDataLost)
				if hasVolume := image == "app:2"; isReported == hasVolume {
					t.Errorf("the report is %v", c.health())
				}
				c.push(before, "")
				wantData("db")
			})
		})
	}
}

func TestP13RenamedProjectTakesItsImageVolumeAlong(t *testing.T) {
	const project = "services: {db: {image: app:2}}"
	const line = "\n\nRename-Volume: shop/db.image store/db.image"
	runProject(t, project, func(t *testing.T, c *projectCluster) {
		volumes := c.volumeNames()
		renamed := projectFiles("name: store\n"+project, "")
		c.commit(renamed, "rename")
		if head := c.head(); head.Phase != object.RevisionHeld {
			t.Fatalf("without the line, the commit is %s: %s", head.Phase, head.Message)
		}
		c.commit(renamed, "confirm"+line+"\n"+c.head().Confirm)
		wantData := func(when string) {
			t.Helper()
			key := state.Key{Namespace: "store", Name: "db.image"}
			claim, _ := state.Get[*corev1.PersistentVolumeClaim](c.view(), key)
			if claim == nil || claim.Spec.VolumeName != volumes[0] {
				t.Fatalf("%s, the project has another volume:\n%s", when, c.describe())
			}
			c.wantReasons()
		}
		wantData("after the rename")
		c.rebuild()
		c.join("n1")
		wantData("after a rebuild")
	})
}

// The reverted commit may be the one that has put the data on a volume.
func TestP13RevertOfNewMountIsHeld(t *testing.T) {
	const without = "services: {web: {image: app:1}}"
	runProject(t, without, func(t *testing.T, c *projectCluster) {
		c.push("services: {web: {image: app:1, volumes: [one:/a]}}\nvolumes: {one: }", "")
		c.push(without, "")
		if head := c.head(); head.Phase != object.RevisionHeld {
			t.Errorf("the revert is %s: %s", head.Phase, head.Message)
		}
	})
}

func TestP13HiddenImageVolumeIsHeld(t *testing.T) {
	const data = runtimetest.VolumePath
	db := func(keys string) string { return "db: {image: app:2, " + keys + "}, " }
	held := func(before, after string) mountChange {
		return mountChange{before: db(before), after: db(after), held: "shop/db", path: data}
	}
	const anonymous, named = "volumes: [" + data + "]", "volumes: [one:" + data + "]"
	for name, tc := range map[string]mountChange{
		"the path is listed":        held("", anonymous),
		"the path is not listed":    held(anonymous, ""),
		"a named volume is added":   held("", named),
		"a named volume is removed": held(named, ""),
		"the volume gets a name":    held(anonymous, named),
		"a tmpfs":                   held("", "tmpfs: ["+data+"]"),
		"a tmpfs inside":            held("", "tmpfs: ["+data+"/b]"),
		"two replicas":              held("", "scale: 2"),
		"global":                    held("", "deploy: {mode: global}"),
		"one replica":               held("scale: 2, volumes: [one:/var]", "volumes: [one:/var]"),
		"the volume is renamed": {
			before: db(anonymous), after: db(named), message: "Rename-Volume: shop/db:" + data + " shop/one",
		},
		"other paths": {
			before: db("volumes: [/x]"), after: db("volumes: [/x, one:/var, two:" + data + "/b]"),
		},
		"no replicas":               {before: db(""), after: db("scale: 0")},
		"replicas with a volume":    {before: db(anonymous), after: db(anonymous + ", scale: 2")},
		"replicas without a VOLUME": {before: "db: {image: app:1}", after: "db: {image: app:1, scale: 2}"},
	} {
		t.Run(name, tc.run)
	}
}

// Only a node sees the image, so the commit cannot be held.
func TestP13DroppedImageVolumeIsReported(t *testing.T) {
	project := func(image string) string { return "services: {db: {image: " + image + "}}" }
	runProject(t, project("app:2"), func(t *testing.T, c *projectCluster) {
		wantReport := func(when string, want bool) {
			t.Helper()
			report := fmt.Sprintf("%+v", c.health())
			if strings.Contains(report, "was unmounted from "+runtimetest.VolumePath) != want {
				t.Fatalf("%s, the report is %s", when, report)
			}
		}
		c.push(project("app:2, environment: [A=1]"), "")
		wantReport("with the same image", false)
		c.push(project("app:1"), "")
		wantReport("without the VOLUME", true)
		c.rebuild()
		c.join("n1")
		wantReport("after a rebuild", true)
		c.commit(projectFiles(project("app:1"), ""), "accept\n\nAccept-Data-Loss: shop/db.image")
		wantReport("after the confirmation", false)
		c.push(project("app:1, volumes: [/other]"), "")
		if head := c.head(); head.Phase != object.RevisionConverged {
			t.Errorf("a new mount hides nothing, but the commit is %s: %s", head.Phase, head.Message)
		}
		c.push(project("app:2, volumes: [/other]"), "")
		wantReport("with the VOLUME again", false)
		c.push(project("app:1, volumes: [/other]"), "")
		wantReport("the second time", true)
	})
}

// No container tells the paths of the image's VOLUMEs.
func TestP13HiddenImageVolumeOfStoppedServiceIsHeld(t *testing.T) {
	runProject(t, "services: {db: {image: app:2}}", func(t *testing.T, c *projectCluster) {
		c.push("services: {db: {image: app:2, scale: 0}}", "")
		for _, keys := range []string{"scale: 2", "volumes: [" + runtimetest.VolumePath + "]"} {
			c.push("services: {db: {image: app:2, "+keys+"}}", "")
			if head := c.head(); head.Phase != object.RevisionHeld {
				t.Errorf("with %s, the commit is %s", keys, head.Phase)
			}
		}
		c.push("services: {db: {image: app:2}}", "")
		c.want("db runs on n1")
	})
}

func TestP13FolderThatMovesToDirectoryIsHeld(t *testing.T) {
	const project = "services: {web: {image: app:1, volumes: [./uploads:/srv]}}\n"
	const withDirectory = project + "x-mainstay: {directory: /srv/shop}"
	for name, commits := range map[string][2]string{"to": {project, withDirectory}, "from": {withDirectory, project}} {
		t.Run(name, func(t *testing.T) {
			runProject(t, commits[0], func(t *testing.T, c *projectCluster) {
				c.push(commits[1], "")
				if head := c.head(); head.Confirm != "Replace-Mounts: shop/web (cluster lives@main)" {
					t.Errorf("the commit is %s: %s", head.Phase, head.Message)
				}
			})
		})
	}
}

func TestP13LostImageVolumeIsReported(t *testing.T) {
	const project = "services:\n  web: {image: app:1, restart: always}\n  db: {image: app:2, restart: always}\n"
	runProject(t, project, func(t *testing.T, c *projectCluster) {
		wantLoss := func(when string) {
			t.Helper()
			report := c.health()
			if report.State != health.Down || !strings.Contains(report.Cause, "db.image has lost its data") {
				t.Errorf("%s, the cluster is %s: %s", when, report.State, report.Cause)
			}
			if state.Len[*corev1.PersistentVolume](c.view()) > 0 {
				t.Fatalf("%s, the service has an empty volume:\n%s", when, c.describe())
			}
		}
		n1 := c.nodes["n1"]
		c.rebuild()
		n1.engine.DetachVolumes()
		must(t, os.RemoveAll(n1.dataDir))
		c.join("n1")
		wantLoss("after the rebuild")
		pods := slices.Collect(state.List[*corev1.Pod](c.view(), ""))
		if missing := health.MissingVolumes(nil, pods); len(missing) != 1 || missing[0].Claim != "shop/db.image" {
			t.Errorf("the missing volumes are %v", missing)
		}

		n1.stop()
		n1.engine.Reboot()
		c.join("n1")
		wantLoss("after a reboot")

		c.push(strings.Replace(project, "app:2", "app:2, x-mainstay: {restarted_at: '2026-01-01T00:00:00Z'}", 1), "")
		c.want("db runs on n1\ndb.image is Bound on n1\nweb runs on n1")
	})
}

func TestOneOffServiceRunsAgainWhenItsDependencyGetsAnotherVolume(t *testing.T) {
	project := func(db string) string {
		return `
volumes: {one: , two: }
services:
  db: {image: app:1, ` + db + `}
  migrate: {image: once:1, depends_on: [db]}
  seed: {image: once:1, depends_on: {migrate: {condition: service_completed_successfully}}}
  other: {image: once:1}
  web:
    image: app:1
    depends_on: {seed: {condition: service_completed_successfully}, other: {condition: service_completed_successfully}}`
	}
	runProject(t, project("volumes: [one:/data]"), func(t *testing.T, c *projectCluster) {
		push := func(db string, want ...string) {
			t.Helper()
			known := len(c.nodes["n1"].engine.Calls())
			c.push(project(db), "")
			var started []string
			for _, call := range c.nodes["n1"].engine.Calls()[known:] {
				if call.Method == "StartContainer" {
					started = append(started, call.Container)
				}
			}
			if head := c.head(); !slices.Equal(started, want) || head.Phase != object.RevisionConverged {
				t.Errorf("with %s, the commit is %s and starts %v, want %v", db, head.Phase, started, want)
			}
		}
		push("volumes: [two:/data]", "db", "migrate", "seed")
		push("volumes: [two:/data], environment: [A=1]", "db")
		push("volumes: [two:/data, /etc/localtime:/etc/localtime:ro]", "db")
		push("volumes: [one:/data]", "db", "migrate", "seed")
		push("volumes: [./data:/data]", "db", "migrate", "seed")
	})
}

func TestRebootedServiceIsNotCalledStopped(t *testing.T) {
	runProject(t, "services: {web: {image: app:1}}", func(t *testing.T, c *projectCluster) {
		n1 := c.nodes["n1"]
		n1.stop()
		n1.engine.Reboot()
		starts := make(chan struct{})
		n1.engine.Intercept(func(ctx context.Context, call runtimetest.Call) error {
			if call.Method == "EnsureSandbox" {
				select {
				case <-starts:
				case <-ctx.Done():
				}
			}
			return nil
		})
		c.startAgent("n1")
		time.Sleep(20 * time.Second)
		if report := fmt.Sprint(c.health()); strings.Contains(report, "keeps it stopped") {
			t.Errorf("the service is about to start, but the report is %s", report)
		}
		close(starts)
		c.settle()
		c.want("web runs on n1")
	})
}
