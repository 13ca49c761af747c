package cli

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// composeSteps returns what is left to do for Compose projects, except for the key. See steps.
func (in *initializer) composeSteps() []string {
	return slices.Concat(in.envFileSteps(), in.problemSteps(), in.projectSteps())
}

// envFileSteps says how the variables get into Git.
func (in *initializer) envFileSteps() (steps []string) {
	ignored := in.onDisk(in.envFiles.Ignored)
	if files := slices.Concat(ignored, in.onDisk(in.envFiles.Plain)); len(files) > 0 {
		steps = append(steps, fmt.Sprintf("Encrypt the secret variables in %s, and check that you have missed none. "+
			"Images, ports, paths and hosts must stay readable. Compose itself needs a plain copy:\n"+
			"mainstay secret encrypt --keys 'PASS|SECRET|TOKEN|KEY' %s", listSome(files, 3, ", "), shellWord(files[0])))
	}
	if len(ignored) > 0 {
		steps = append(steps, fmt.Sprintf("Git ignores %s, so the cluster would lack those variables. "+
			"Once a file is encrypted, add it:\ngit add --force %s", listSome(ignored, 3, ", "), shellWord(ignored[0])))
	}
	return steps
}

// onDisk returns paths of the repository as the user would type them.
func (in *initializer) onDisk(names []string) (files []string) {
	for _, name := range names {
		rel, _ := filepath.Rel(in.path, name) // both are relative to the root
		files = append(files, filepath.Join(in.dir, rel))
	}
	return files
}

// subjects returns what follows a prefix in the subjects of problems, sorted.
func (in *initializer) subjects(prefix string) (names []string) {
	for _, p := range in.problems {
		if name, ok := strings.CutPrefix(p.Subject, prefix); ok {
			names = append(names, name)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

func (in *initializer) problemSteps() (steps []string) {
	if names := in.subjects("variable "); len(names) > 0 {
		steps = append(steps, fmt.Sprintf("Set %s (%s) in the .env beside each Compose file. Mainstay does not read "+
			"your shell's environment.", plural(len(names), "variable"), listSome(names, 3, ", ")))
	}
	if names := in.subjects("file "); len(names) > 0 {
		steps = append(steps, fmt.Sprintf("Add the missing files (%s).", listSome(names, 3, ", ")))
	}
	if len(in.subjects("build ")) > 0 {
		steps = append(steps, "Mainstay does not build images. Give each service with build an image in a registry, "+
			"and publish it:\ndocker compose build --push")
	}
	var names []string
	for _, app := range in.set.Survey.Applications {
		names = append(names, app.FileMiddlewares...)
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > 0 {
		steps = append(steps, fmt.Sprintf("Mainstay does not read Traefik's own configuration. Write a Middleware "+
			"manifest in the namespace default for each NAME@file (%s).", listSome(names, 3, ", ")))
	}
	return steps
}

// projectSteps returns the settings that a project may need, although it is valid without them.
func (in *initializer) projectSteps() (steps []string) {
	var lackNode []string
	var mayRun, hasRoutes, hasCA bool
	for _, d := range in.set.Survey.Objects {
		project := d.Object.GetLabels()[object.ComposeProjectLabel]
		switch o := d.Object.(type) {
		case *object.Cluster:
			hasCA = o.Spec.Certificates != nil
		case *object.IngressRoute:
			hasRoutes = hasRoutes || project != ""
		case *corev1.Namespace:
			mayRun = mayRun || project != "" && o.Annotations[object.AdoptAnnotation] == ""
			if project != "" && object.LacksNode(o) {
				lackNode = append(lackNode, project)
			}
		}
	}
	if mayRun {
		steps = append(steps, "If Compose runs a project today, take over its volumes. Add this to its Compose file, "+
			"and stop its containers when `mainstay status` asks for it:\nx-mainstay: {adopt: true}")
	}
	slices.Sort(lackNode)
	if len(lackNode) > 0 {
		steps = append(steps, fmt.Sprintf("A project with host paths stays on one node (%s). If the cluster gets "+
			"several, name it in the Compose file:\nx-mainstay: {node: NAME}", listSome(lackNode, 3, ", ")))
	}
	if hasRoutes && !hasCA {
		steps = append(steps, fmt.Sprintf("For HTTPS with trusted certificates, name a CA under spec in %s:\n"+
			"certificates: {authority: 'https://acme-v02.api.letsencrypt.org/directory', contact: EMAIL, "+
			"acceptTerms: true}", source.ClusterFile))
	}
	return steps
}
