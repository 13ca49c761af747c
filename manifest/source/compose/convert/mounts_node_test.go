package convert_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

func TestServiceWaitsForFileThatGitLacks(t *testing.T) {
	for name, tree := range map[string]mountTree{
		"a mount":  webWith("volumes: ['./conf/app.yml:/a:ro']"),
		"a config": webWith("configs: [{source: c, target: /a}]", "configs: {c: {file: conf/app.yml}}"),
	} {
		t.Run(name, func(t *testing.T) {
			set := tree.load(t)
			if got := set.seenBy("web")["/a"]; got != "claim dir.conf/app.yml ro {mustExist:true}" {
				t.Errorf("/a is %q", got)
			}
			options, _ := dockeropts.ContainerOptionsOf(set.template("web").Annotations, "web")
			if len(options.DataFiles)+len(options.Folders) > 0 {
				t.Errorf("the node would create the file: %+v", options)
			}
			if notes := fmt.Sprint(set.Notes); !strings.Contains(notes, "Git has no file ./conf/app.yml") {
				t.Errorf("the notes are %s", notes)
			}
		})
	}
}

func TestHomeDirectoryIsOnTheNode(t *testing.T) {
	const tilde = "volumes: ['~/a:/a']"
	for name, tc := range map[string]struct {
		tree mountTree
		want string
	}{
		"root's":       {webWith(tilde), "/root/a"},
		"$HOME":        {webWith("volumes: ['${HOME}/a:/a']"), "/root/a"},
		"in .env":      {webWith("volumes: ['$DIR/a:/a']").and("shop/.env", "DIR=~/b"), "/root/b/a"},
		"HOME is set":  {webWith(tilde).and("shop/.env", "HOME=/home/ali"), "/home/ali/a"},
		"by directory": {webWith("volumes: ['~:/a']", "x-mainstay: {directory: /home/ali/shop}"), "/home/ali"},
		"a secret":     {webWith("secrets: [{source: s, target: /a}]", "secrets: {s: {file: ~/s}}"), "/root/s"},
	} {
		t.Run(name, func(t *testing.T) {
			set := tc.tree.load(t)
			got := strings.Replace(set.seenBy("web")["/a"], " ro ", " ", 1)
			if got != "host "+tc.want+" {mustExist:true}" {
				t.Errorf("/a is %q, want %s", got, tc.want)
			}
			if notes := fmt.Sprint(set.Notes); !strings.Contains(notes, "waits until "+tc.want+" exists") {
				t.Errorf("the notes are %s", notes)
			}
		})
	}
}
