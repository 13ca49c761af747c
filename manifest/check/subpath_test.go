package check_test

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// mountOf returns a Pod that mounts a subPath of a volume at /etc/app.conf.
func mountOf(name, subPath, volume string) string {
	mount := "{name: v, mountPath: /etc/app.conf, subPath: " + subPath + "}"
	spec := "spec:\n  containers: [{name: c, image: c, volumeMounts: [" + mount + "]}]\n" +
		"  volumes: [{name: v, " + volume + "}]"
	return loadtest.ManifestOf("v1", "Pod", "name: "+name, spec)
}

func TestSubPathThatNamesNoFileIsNoted(t *testing.T) {
	with := func(subPath, volume string, want ...string) loadtest.NoteCase {
		return loadtest.OneFile([]string{
			mountOf("p", subPath, volume),
			loadtest.ManifestOf("v1", "ConfigMap", "name: c",
				"data: {nginx.conf: a, app.conf: b}\nbinaryData: {logo: QQ==}"),
			loadtest.ManifestOf("v1", "ConfigMap", "name: one", "data: {only: a}"),
			loadtest.ManifestOf("v1", "Secret", "name: s", "stringData: {hunter2: a}"),
		}, want...)
	}
	const (
		plain     = "configMap: {name: c}"
		items     = "configMap: {name: c, items: [{key: nginx.conf, path: conf/main}]}"
		projected = "projected: {sources: [{configMap: {name: one}}, {secret: {name: s}}]}"
	)
	loadtest.CheckNotes(t, map[string]loadtest.NoteCase{
		"key":        with("nginx.conf", plain),
		"binary key": with("./logo", plain),
		"misspelt": with("ngnix.conf", plain,
			"a.yaml:5:87: Pod default/p: spec.containers[0].volumeMounts[0].subPath: "+
				`the volume of ConfigMap default/c has no file "ngnix.conf" … did you mean "nginx.conf"?`),
		"with a directory":  with("etc/nginx/nginx.conf", plain, `did you mean "nginx.conf"?`),
		"name of the mount": with("settings", plain, `did you mean "app.conf"?`),
		"only key":          with("settings", "configMap: {name: one}", `did you mean "only"?`),
		"item":              with("conf/main", items),
		"item's directory":  with("conf", items),
		"item's key":        with("nginx.conf", items, `did you mean "conf/main"?`),
		"key without item":  with("app.conf", items, "or add an item"),
		"Secret":            with("settings", "secret: {secretName: s}", "Secret default/s … use an existing key"),
		"projected":         with("hunter2", projected),
		"not projected":     with("olny", projected, `ConfigMap default/one and Secret default/s … "only"?`),
		"undeclared":        with("x", "configMap: {name: later, optional: true}"),
		"other volume":      with("x", "emptyDir: {}"),
	})
}
