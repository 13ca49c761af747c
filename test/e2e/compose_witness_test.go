//go:build integration

package e2e

import (
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// witnessImage has a directory with files of another user, and a VOLUME.
const witnessImage = `FROM busybox:1
COPY witness /bin/
COPY --chown=999:999 seed /seed
COPY --chown=999:999 seed /cache
COPY group /etc/group
ENV PORT=8080 FROM_IMAGE=1
VOLUME /cache
ENTRYPOINT ["witness"]
CMD ["default"]
`

const healthcheckImage = `FROM witness:1
HEALTHCHECK --interval=1s --timeout=30s --retries=100 CMD wget -qO- http://127.0.0.1:5432/who
`

// witnessPorts has the port of each service in testdata/compose that keeps running.
var witnessPorts = map[string]string{
	"db": "8080", "api": "8080", "web": "8080", "helper": "9000", "proxy": "8080", "resolver": "18100", "retry": "8080",
}

// witnessNames are the addresses that each of them tries, in addition to the IP addresses of all.
var witnessNames = []string{
	"db:5432", "db:8080", "shop_database:5432", "primary.db:5432", "api:8080", "web:8080", "web:8081", "web:9000",
	"proxy:8080", "retry:8080", "debug:8080", "legacy:18100", "host.docker.internal:18100", "intranet.example:18100",
}

// witnesses observes the projects in testdata/compose through the engine, whoever has started them.
type witnesses struct {
	*cluster
	hostDir string // holds the projects' host paths
}

func newWitnesses(t *testing.T) *witnesses {
	c := newCluster(t, map[string]string{"mainstay.yaml": aCluster + "spec: {holdDeletions: false}\n"})
	c.buildWitnessImages(t)
	check(t, os.CopyFS(c.repo, os.DirFS("testdata/compose")))
	c.commit(t, "projects", nil)
	return &witnesses{cluster: c, hostDir: filepath.Join(c.host.Dir, "srv")}
}

func (c *cluster) buildWitnessImages(t testing.TB) {
	program, err := os.ReadFile(binary(t, "github.com/mainstay-cluster/mainstay/test/e2e/witness"))
	check(t, err)
	c.host.BusyboxImage(t, "busybox:1")
	c.buildImage(t, "witness:1", map[string]string{
		"Dockerfile":    witnessImage,
		"witness":       string(program),
		"seed/dir/file": "from the image",
		"group":         "root:x:0:\npostgres:x:999:\nssl:x:101:postgres\n",
	})
	c.buildImage(t, "witness:healthcheck", map[string]string{"Dockerfile": healthcheckImage})
}

// variables returns the .env files.
func (w *witnesses) variables(password string) map[string]string {
	text := fmt.Sprintf("TAG=1\nPASSWORD=%s-password\nHOST_IP=%s\nHOST_DIR=%s\n", password, w.host.IP, w.hostDir)
	return map[string]string{"shop/.env": text, "edge/.env": text}
}

// engineContainer is a container of a service.
type engineContainer struct {
	ID    string
	State struct {
		Running   bool
		StartedAt time.Time
	}
	Config struct{ Env []string }
}

// list returns the containers of all services, in the order of their start.
func (w *witnesses) list(t testing.TB) (all []engineContainer) {
	var listed []struct{ ID string }
	w.host.API(t, "GET", "/containers/json?all=1", nil, &listed)
	for _, item := range listed {
		var c engineContainer
		if w.host.GetIfExists(t, "/containers/"+item.ID+"/json", &c) && c.service() != "" {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b engineContainer) int { return a.State.StartedAt.Compare(b.State.StartedAt) })
	return all
}

func (c engineContainer) service() string {
	for _, variable := range c.Config.Env {
		if name, ok := strings.CutPrefix(variable, "WHO="); ok {
			return name
		}
	}
	return ""
}

// find returns the ID of each service's running container.
func (w *witnesses) find(t testing.TB) map[string]string {
	ids := map[string]string{}
	for _, c := range w.list(t) {
		if c.State.Running {
			ids[c.service()] = c.ID
		}
	}
	return ids
}

// startOrder returns the order of the services that depend on each other.
func (w *witnesses) startOrder(t testing.TB) []string {
	order := "started:"
	for _, c := range w.list(t) {
		if slices.Contains([]string{"db", "migrate", "api", "web"}, c.service()) {
			order += " " + c.service()
		}
	}
	return []string{order}
}

// leaveFiles writes to each sort of volume that must outlive its container.
func (w *witnesses) leaveFiles(t testing.TB) {
	ids := w.find(t)
	for service, script := range map[string]string{
		"db":  "echo named >/seed/kept; echo anonymous >/cache/kept; rm /seed/dir/file",
		"api": "echo relative >/mnt/uploads/kept",
	} {
		_, err := w.docker(t, "exec", ids[service], "sh", "-ec", "umask 022; "+script)
		check(t, err)
	}
}

// observe returns what the containers and their host see, one fact on each line.
func (w *witnesses) observe(t testing.TB) []string {
	ids := w.find(t)
	services := slices.Sorted(maps.Keys(ids))
	query := url.Values{}
	for _, name := range witnessNames {
		query.Add("peer", name+"="+name)
	}
	for _, service := range []string{"db", "helper", "proxy", "retry"} { // each has one address, and no published port
		out, _ := w.docker(t, "exec", ids[service], "sh", "-c", `ip -o -4 address show scope global | awk '{print $4}'`)
		address, _, _ := strings.Cut(strings.TrimSpace(out), "/")
		query.Add("peer", "address of "+service+"="+address+":"+witnessPorts[service])
	}
	reports := make([][]string, len(services))
	var group sync.WaitGroup
	for i, service := range services {
		group.Go(func() {
			address := "http://127.0.0.1:" + witnessPorts[service] + "/report?" + query.Encode()
			out, err := w.docker(t, "exec", ids[service], "wget", "-qO-", address)
			if err != nil {
				out = err.Error()
			}
			for line := range strings.Lines(out) {
				reports[i] = append(reports[i], service+": "+strings.TrimSpace(line))
			}
		})
	}
	ports := w.publishedPorts()
	group.Wait()
	return slices.Concat(slices.Concat(reports...), ports, w.hostFiles())
}

// publishedPorts returns who responds at the host's ports, from outside and from the host itself.
func (w *witnesses) publishedPorts() (facts []string) {
	const timeout = 3 * time.Second
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	for _, port := range []string{"18080", "18081", "18082", "18090", "18100"} {
		var outside []byte
		if response, err := client.Get("http://" + w.host.IP.String() + ":" + port + "/who"); err == nil {
			outside, _ = io.ReadAll(response.Body)
			response.Body.Close()
		}
		local, _ := w.run("busybox", "timeout", "3", "busybox", "wget", "-qO-", "http://127.0.0.1:"+port+"/who")
		facts = append(facts, fmt.Sprintf("host: tcp %s: %q from outside, %q on loopback", port, outside, local))
	}
	name, n := make([]byte, 64), 0
	if conn, err := net.Dial("udp", w.host.IP.String()+":18053"); err == nil {
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(timeout))
		_, _ = conn.Write([]byte("?"))
		n, _ = conn.Read(name)
	}
	return append(facts, "host: udp 18053: "+string(name[:n]))
}

// hostFiles returns what the containers have written to host paths.
func (w *witnesses) hostFiles() (facts []string) {
	for _, name := range []string{"made/by/docker/stopped", "once/runs", "retry/runs"} {
		content, _ := os.ReadFile(filepath.Join(w.hostDir, name))
		facts = append(facts, name+": "+string(content))
	}
	return facts
}
