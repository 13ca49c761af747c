package plan_test

import (
	"fmt"
	"strings"
	"testing"
)

// P13: committing or deleting a file must not hide what a service has in a directory.
func TestHoldWhenDirectorySwitchesBetweenGitAndData(t *testing.T) {
	const (
		files = "name: files--a, projected: {sources: [{configMap: {name: o}}]}"
		data  = "name: dir--a, persistentVolumeClaim: {claimName: dir.a}"
		named = "name: a, persistentVolumeClaim: {claimName: a}"
		both  = data + "}, {" + files
		text  = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, namespace: default,
  labels: {compose.mainstay.dev/project: shop}}, spec: {selector: {matchLabels: {a: b}}, template: {
  metadata: {labels: {a: b}, annotations: {%s}}, spec: {volumes: [{%s}], containers: [{name: guest, image: app}],
  initContainers: [{name: web, image: app, restartPolicy: Always, volumeMounts: [{%s}]}]}}}}`
		confirm = "Replace-Mounts: default/web"
	)
	with := func(volume string) tree {
		name, _, _ := strings.Cut(volume, ",")
		options := ""
		if volume == both {
			name += ", mountPath: /a}, {name: files--a, subPath: content/f, mountPath: /a/f"
			options = `web.docker.mainstay.dev/folders: '{"/a": {"files": "files--a"}}', ` +
				`docker.mainstay.dev/files: '{"files--a": {}}'`
		} else {
			name += ", mountPath: /a"
		}
		return tree{otherFile, {"web.yaml", fmt.Sprintf(text, options, volume, name)}}
	}
	for change, isHeld := range map[[2]string]bool{
		{data, files}:  true,
		{files, data}:  true,
		{both, files}:  true,
		{files, named}: false,
		{files, both}:  false,
		{data, both}:   false,
		{both, data}:   false,
	} {
		s := storeWithoutHolds(t)
		activate(t, s, with(change[0]), commitA)
		switch hold := holdFor(t, s, with(change[1])); {
		case (hold != nil) != isHeld:
			t.Errorf("%q: hold %+v, want one: %t", change, hold, isHeld)
		case hold == nil:
		case hold.Confirm != confirm+" (cluster home)",
			!hold.ConfirmedBy(confirm), hold.ConfirmedBy("Delete-Objects: 9"),
			!strings.HasPrefix(hold.Reason(), "it would hide the files that are now in default/web:/a,"):
			t.Errorf("%q: %s; %s", change, hold.Reason(), hold.Confirm)
		}
	}
}
