//go:build integration

package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// configFiles are what the Pods of fileCases mount.
const configFiles = `apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {colour: green, size: large}
binaryData: {image: AAEC}
---
apiVersion: v1
kind: Secret
metadata: {name: keys}
stringData: {token: c4n4ry}
`

// fileCase is a volume v, mounted at /v, and what a container finds there.
type fileCase struct {
	volume string // the volume source
	mount  string // more fields of the mount
	pod    string // more fields of the Pod's spec
	script string
	want   string // the expected output, as words
}

// fileCases has a case for each field of configMap, secret, downwardAPI and projected volumes.
func fileCases() map[string]fileCase {
	const modes = "stat -Lc '%a %u:%g' /v/*"
	const tmpfs = "grep -c '/v tmpfs' /proc/mounts"
	return map[string]fileCase{
		"configmap": {
			volume: "configMap: {name: settings}",
			script: "cd /v; ls; cat colour; hexdump -v -e '/1 \"%d\"' image; echo; " + modes + "; " + tmpfs,
			want:   "colour image size green012 644 0:0 644 0:0 644 0:0 0",
		},
		"configmap-items": {
			volume: "configMap: {name: settings, items: [{key: colour, path: a/b}, {key: image, path: c, mode: 0400}]}",
			script: "cd /v; find . -follow -type f ! -path '*/..*' | sort; stat -Lc %a a a/b c",
			want:   "./a/b ./c 755 644 400",
		},
		"configmap-default-mode": {
			volume: "configMap: {name: settings, defaultMode: 0744, items: [{key: colour, path: a}]}",
			script: "stat -Lc %a /v/a",
			want:   "744",
		},
		"configmap-optional": {
			volume: "configMap: {name: none, optional: true}",
			script: "ls /v | wc -l",
			want:   "0",
		},
		"configmap-optional-key": {
			volume: "configMap: {name: settings, optional: true, items: [{key: none, path: a}, {key: size, path: b}]}",
			script: "ls /v",
			want:   "b",
		},
		"sub-path": {
			volume: "configMap: {name: settings}",
			mount:  "subPath: colour",
			script: "cat /v",
			want:   "green",
		},
		"read-only": {
			volume: "configMap: {name: settings}",
			script: "touch /v/x 2>&1; rm /v/colour 2>&1; cat /v/colour",
			want:   "touch: /v/x: Read-only file system rm: can't remove '/v/colour': Read-only file system green",
		},
		"secret": {
			volume: "secret: {secretName: keys}",
			script: "cat /v/token; echo; " + modes + "; " + tmpfs,
			want:   "c4n4ry 644 0:0 1",
		},
		"secret-items": {
			volume: "secret: {secretName: keys, defaultMode: 0400, items: [{key: token, path: a}, " +
				"{key: token, path: b, mode: 0440}]}",
			script: "stat -Lc %a /v/a /v/b",
			want:   "400 440",
		},
		"secret-optional": {
			volume: "secret: {secretName: none, optional: true}",
			script: "ls /v | wc -l",
			want:   "0",
		},
		"fs-group": { // without the group, this user could not read the file
			volume: "secret: {secretName: keys, defaultMode: 0400}",
			pod:    "securityContext: {runAsUser: 1000, runAsGroup: 3000, fsGroup: 2000, runAsNonRoot: true}",
			script: "id -u; cat /v/token; echo; stat -Lc '%a %u:%g' /v/token /v/..data; stat -c '%a %g' /v",
			want:   "1000 c4n4ry 440 0:2000 2755 0:2000 3777 2000",
		},
		"run-as-user": {
			volume: "secret: {secretName: keys, defaultMode: 0400}",
			pod:    "securityContext: {runAsUser: 1000}",
			script: "cat /v/token 2>&1",
			want:   "cat: can't open '/v/token': Permission denied",
		},
		"downward-api": {
			volume: "downwardAPI: {defaultMode: 0440, items: [" +
				"{path: labels, fieldRef: {fieldPath: metadata.labels}}, " +
				"{path: note, fieldRef: {fieldPath: \"metadata.annotations['note']\"}, mode: 0400}, " +
				"{path: names/name, fieldRef: {fieldPath: metadata.name}}, " +
				"{path: names/namespace, fieldRef: {fieldPath: metadata.namespace}}, " +
				"{path: memory, resourceFieldRef: {containerName: app, resource: limits.memory, divisor: 1Mi}}]}",
			script: "cd /v; for f in labels note names/name names/namespace memory; do cat $f; echo; done; " +
				"stat -Lc %a labels note; " + tmpfs,
			want: `app="downward-api" written-by-hand downward-api default 64 440 400 1`,
		},
		"non-root": {
			volume: "configMap: {name: settings, items: [{key: colour, path: a/b}]}",
			pod:    "securityContext: {runAsUser: 1000, runAsNonRoot: true}",
			script: "id -u; cat /v/a/b",
			want:   "1000 green",
		},
		"resources": {
			volume: "downwardAPI: {items: [" +
				"{path: a, resourceFieldRef: {containerName: app, resource: limits.cpu, divisor: 1m}}, " +
				"{path: b, resourceFieldRef: {containerName: app, resource: requests.cpu, divisor: 1m}}, " +
				"{path: c, resourceFieldRef: {containerName: app, resource: limits.memory}}, " +
				"{path: d, resourceFieldRef: {containerName: app, resource: requests.memory}}]}",
			script: "for f in a b c d; do cat /v/$f; echo; done",
			want:   "500 5 67108864 33554432",
		},
		"allocatable": { // the container has no limit of this kind
			volume: "projected: {sources: [{downwardAPI: {items: [" +
				"{path: a, resourceFieldRef: {containerName: app, resource: limits.ephemeral-storage}}]}}]}",
			script: "test $(cat /v/a) -gt 1000000 && echo much",
			want:   "much",
		},
		"projected": {
			volume: "projected: {defaultMode: 0440, sources: [" +
				"{configMap: {name: settings, items: [{key: colour, path: all/colour}]}}, " +
				"{secret: {name: keys, items: [{key: token, path: all/token, mode: 0400}]}}, " +
				"{configMap: {name: none, optional: true}}, {secret: {name: none, optional: true}}, " +
				"{downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}}]}",
			script: "cd /v; cat all/colour all/token name; echo; stat -Lc %a all/colour all/token name; " + tmpfs,
			want:   "greenc4n4ryprojected 440 400 440 1",
		},
		"mounts-inside": {
			volume: "configMap: {name: settings}}, {name: w, secret: {secretName: keys}",
			mount:  "readOnly: true}, {name: w, mountPath: /v/inside}, {name: w, mountPath: /v/file, subPath: token",
			script: "cat /v/colour /v/inside/token /v/file",
			want:   "greenc4n4ryc4n4ry",
		},
	}
}

func (f fileCase) manifest(name string) string {
	if f.pod != "" {
		f.pod = "  " + f.pod + "\n"
	}
	if f.mount != "" {
		f.mount = ", " + f.mount
	}
	return fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: %[1]s, labels: {app: %[1]s}, annotations: {note: written-by-hand}}
spec:
  terminationGracePeriodSeconds: 1
%[2]s  containers:
  - name: app
    image: busybox:1
    command: [sh, -c]
    args:
    - |
      %[3]s
      echo; echo end
      sleep 100000
    resources: {requests: {cpu: 5m, memory: 32Mi}, limits: {cpu: 500m, memory: 64Mi}}
    volumeMounts: [{name: v, mountPath: /v%[4]s}]
  volumes: [{name: v, %[5]s}]
`, name, f.pod, f.script, f.mount, f.volume)
}

// fileReader runs an idle container whose files the tests inspect.
var fileReader = fileCase{volume: "configMap: {name: settings}}, {name: w, secret: {secretName: keys}",
	mount: "readOnly: true}, {name: w, mountPath: /w}, {name: v, mountPath: /once, subPath: colour"}

func TestVolumesProjectFiles(t *testing.T) {
	t.Parallel()
	files := map[string]string{"config.yaml": configFiles, "reader.yaml": fileReader.manifest("reader")}
	for name, tc := range fileCases() {
		files[name+".yaml"] = tc.manifest(name)
	}
	c := newCluster(t, files)
	c.host.BusyboxImage(t, "busybox:1")
	c.up(t)
	c.converge(t, c.head(t))
	for name, tc := range fileCases() {
		t.Run(name, func(t *testing.T) {
			eventually(t, "the script has finished", func() error {
				out, err := c.try("logs", name)
				if err != nil {
					return err
				}
				got, ended := strings.CutSuffix(oneLine(out), " end")
				if !ended {
					return fmt.Errorf("output: %s", out)
				}
				if got != tc.want {
					t.Errorf("got  %s\nwant %s", got, tc.want)
				}
				return nil
			})
		})
	}
	mustRun(t, "a commit changes the files of a running container", c.checkFilesUpdate)
	mustRun(t, "the files survive a restart of Mainstay", c.checkFilesSurviveRestart)
}

// reader returns the container of the Pod reader.
func (c *cluster) reader(t *testing.T) container {
	t.Helper()
	for name, found := range c.containers(t) {
		if strings.HasPrefix(name, "ms_app_reader") {
			return found
		}
	}
	t.Fatalf("no reader among %v", c.containers(t))
	return container{}
}

// runInReader returns what a command prints in the reader's container.
func (c *cluster) runInReader(t *testing.T, command string) string {
	t.Helper()
	out := c.host.Run(t, "nsenter", "-t", fmt.Sprint(c.reader(t).Pid), "-m", "-r", "-w", "/bin/sh", "-c", command)
	return strings.Join(strings.Fields(out), " ")
}

func (c *cluster) checkFilesUpdate(t *testing.T) {
	before := c.containers(t)
	changed := strings.NewReplacer("green", "red", "c4n4ry", "other", ", size: large", ", weight: low")
	c.converge(t, c.commit(t, "other files", map[string]string{"config.yaml": changed.Replace(configFiles)}))
	eventually(t, "the files are updated", func() error {
		const want = "colour image weight redother green" // a subPath keeps its file
		if got := c.runInReader(t, "ls /v; cat /v/colour /w/token; echo; cat /once"); got != want {
			return fmt.Errorf("%s, want %s", got, want)
		}
		return nil
	})
	checkUntouched(t, before, c.containers(t))
}

// checkFilesSurviveRestart kills Mainstay, and checks that a container that dies meanwhile still has its files after it
// restarts.
func (c *cluster) checkFilesSurviveRestart(t *testing.T) {
	c.kill(t)
	before := c.reader(t)
	c.host.API(t, "POST", "/containers/"+before.ID+"/kill", nil, nil)
	c.up(t)
	eventually(t, "the container runs again", func() error {
		if pods := c.pods(t, "-l", "app=reader"); !pods[0].Ready || pods[0].Restarts == 0 {
			return fmt.Errorf("%+v", pods)
		}
		return nil
	})
	if got := c.runInReader(t, "cat /v/colour /w/token /once"); got != "redotherred" {
		t.Errorf("it reads %q", got)
	}
}
