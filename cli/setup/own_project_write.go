package setup

import (
	"fmt"
	"net/netip"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	sigsyaml "sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// setUpOwnProject records which files of an application's repository are deployed, and which are not read. It is only
// for a new cluster, because another choice would change what runs.
func (in *initializer) setUpOwnProject(found *Repository) error {
	p := found.OwnProject
	var err error
	if len(p.Files) == 0 {
		err = in.writeComposeFile(p)
	} else {
		err = in.addSettings([]Setting{in.composeSetting(p)})
	}
	if err != nil {
		return err
	}
	in.proposals = in.describeOwnProject(found)
	const comment = "The application's own files. Builds still use them, but they are not read as manifests."
	_, err = in.ignore(in.onDisk(p.Foreign), comment)
	return err
}

// composeSetting returns the project's entry of spec.compose.
func (in *initializer) composeSetting(p *OwnProject) Setting {
	var choice object.ComposeProjectSpec
	for _, name := range p.Files {
		choice.Files = append(choice.Files, strings.TrimPrefix(name, in.path+"/"))
	}
	if !p.IsNamed && (in.path == "." || path.Dir(p.Files[0]) != in.path) {
		choice.Name = in.clusterName() // rather than default or docker
	}
	text, _ := sigsyaml.Marshal(choice) // it has only texts
	return Setting{Field: "compose", Value: string(text), label: strings.Join(choice.Files, " + ")}
}

var exposedPort = regexp.MustCompile(`(?im)^\s*EXPOSE\s+(\d+)(/tcp)?(\s|$)`)

// writeComposeFile writes a project that builds and runs the Dockerfile.
func (in *initializer) writeComposeFile(p *OwnProject) error {
	dockerfile, err := os.ReadFile(in.onDisk([]string{p.Dockerfile})[0])
	if err != nil {
		return err
	}
	text := fmt.Sprintf("name: %q\nservices:\n  web:\n    build: .\n    restart: unless-stopped\n", in.clusterName())
	const host = "    # x-mainstay: {host: www.example.com, port: %s}\n"
	if all := exposedPort.FindAllSubmatch(dockerfile, -1); all != nil {
		port := all[len(all)-1][1] // the last stage is the one that runs
		text += fmt.Sprintf("    ports: [\"%s:%[1]s\"]\n", port)
		text += "    # With a host name instead of ports, it gets HTTPS, and a deploy fails no request:\n"
		text += fmt.Sprintf(host, port)
	} else {
		text += "    # To serve it, give it a host name, and name the port that it listens on:\n"
		text += fmt.Sprintf(host, "8080")
	}
	return in.create("compose.yaml", text)
}

// describeOwnProject returns the steps that ask the user to check the proposal.
func (in *initializer) describeOwnProject(found *Repository) (steps []string) {
	p := found.OwnProject
	list := func(names []string) string { return display.ListSome(in.onDisk(names), 5, ", ") }
	if len(p.Files) > 0 && len(p.Unused) > 0 {
		const text = "Check the choice of Compose files in %s. Deployed: %s. Not used: %s."
		steps = append(steps, fmt.Sprintf(text, source.ClusterFile, list(p.Files), list(p.Unused)))
	}
	if len(p.Contexts) == 0 && p.Dockerfile != "" {
		steps = append(steps, "No service is built from the Dockerfile. To deploy each push, give one `build: .`")
	}
	withWorkloads := slices.DeleteFunc(slices.Clone(p.Foreign), func(dir string) bool {
		deploys := func(name string) bool { return name != dir && isWithin(name, dir) && found.deploys(name) }
		return !slices.ContainsFunc(found.manifests, deploys)
	})
	if len(withWorkloads) > 0 {
		const text = "The manifests and Compose files in %s are not deployed. To deploy them, edit %s."
		steps = append(steps, fmt.Sprintf(text, list(withWorkloads), source.IgnoreFile))
	}
	return steps
}

// publicPortSteps lists the ports that Compose projects publish on other addresses than loopback.
func (in *initializer) publicPortSteps() []string {
	var ports []string
	for _, d := range in.set.Survey.Objects {
		project := d.Object.GetLabels()[object.ComposeProjectLabel]
		if project == "" {
			continue
		}
		service := d.Object.GetLabels()[object.ComposeServiceLabel]
		for _, port := range publicPorts(d.Object) {
			ports = append(ports, fmt.Sprintf("%s of %s/%s", port, project, service))
		}
	}
	if len(ports) == 0 {
		return nil
	}
	const text = "Check the ports that will be public: %s. To keep one private, remove it, or put 127.0.0.1: before it."
	return []string{fmt.Sprintf(text, strings.Join(slices.Compact(ports), ", "))}
}

func publicPorts(obj object.Object) (ports []string) {
	add := func(port int32, protocol corev1.Protocol) {
		ports = append(ports, strings.TrimSuffix(strings.ToLower(fmt.Sprintf("%d/%s", port, protocol)), "/tcp"))
	}
	if service, ok := obj.(*corev1.Service); ok && service.Spec.Type == corev1.ServiceTypeLoadBalancer {
		for _, p := range service.Spec.Ports {
			add(p.Port, p.Protocol)
		}
	}
	spec, _ := object.PodSpec(obj)
	if spec == nil {
		return ports
	}
	if spec.HostNetwork {
		return []string{"all"}
	}
	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
		for _, p := range c.Ports {
			if address, _ := netip.ParseAddr(p.HostIP); p.HostPort != 0 && !address.IsLoopback() {
				add(p.HostPort, p.Protocol)
			}
		}
	}
	return ports
}
