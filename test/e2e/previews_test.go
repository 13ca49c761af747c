//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/forge/forgetest"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// previewCluster runs the project blog, and previews of it.
type previewCluster struct {
	*cluster
	gitea      *forgetest.Site
	router     string
	dockerfile string // of the next proposal
}

func newPreviewCluster(t testing.TB, variables string) *previewCluster {
	return newPreviewClusterOn(t, testhost.New(t), variables)
}

func newPreviewClusterOn(t testing.TB, host *testhost.Host, variables string) *previewCluster {
	return startPreviews(t, newClusterOn(t, host, map[string]string{"preview.env": variables + "\n"}))
}

func startPreviews(t testing.TB, on *cluster) *previewCluster {
	c := &previewCluster{cluster: on}
	c.buildOrdersImage(t)
	gitea, forgeURL := c.startForge(t)
	c.gitea, c.router = gitea, c.host.IP.String()+":80"
	token := gitea.Access.TokenFile
	c.args = slices.Concat(listenOnAllInterfaces, []string{
		"--allow-previews", "--forge-token", token, "--forge-url", forgeURL, "--forge-webhook-secret", token,
	})
	// The Pod range is not a private one, so that it needs rules of its own.
	const settings = `spec:
  podCIDR: 198.18.0.0/16
  forge: {kind: gitea, url: %s/ops/deploy}
  previews: {project: blog, domain: preview.test, envFile: preview.env, max: 20, volumeSize: 64Mi}
`
	files := builtBlog("blog", 0, `ports: ["8080:8080"]`)
	c.dockerfile = "FROM orders:1\nCOPY release /\nCMD RELEASE=$(cat /release) exec orders\n"
	files["blog/Dockerfile"] = c.dockerfile
	files["mainstay.yaml"] = aCluster + fmt.Sprintf(settings, forgeURL)
	first := c.commit(t, "the blog", files)
	c.up(t)
	c.converge(t, first)
	return c
}

// propose pushes a release to a pull request, and returns the time just before its branch moved.
func (c *previewCluster) propose(t testing.TB, pull, release int) time.Time {
	c.git(t, "checkout", "-q", "--detach")
	files := map[string]string{"blog/release": fmt.Sprint(release), "blog/Dockerfile": c.dockerfile}
	commit := c.commit(t, "a proposal", files)
	c.git(t, "checkout", "-q", "main")
	c.git(t, "update-ref", fmt.Sprintf("refs/pull/%d/head", pull), commit)
	start := time.Now()
	c.git(t, "update-ref", fmt.Sprint("refs/heads/feature-", pull), commit)
	c.callWebhook(t)
	return start
}

func (c *previewCluster) open(t testing.TB, pull, release int) {
	c.gitea.Open(forgetest.Pull{Number: pull, Branch: fmt.Sprint("feature-", pull), Target: "main"})
	c.propose(t, pull, release)
	eventually(t, "the comment has the link", func() error {
		return findLine(fmt.Sprint(c.gitea.Comments(pull)), "is running", previewURL("", pull))
	})
}

func previewURL(login string, pull int) string {
	return fmt.Sprintf("http://%sblog-pr-%d.preview.test", login, pull)
}

func (c *previewCluster) callWebhook(t testing.TB) {
	a := c.api(t)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, a.base+"/hooks/forge", http.NoBody)
	check(t, err)
	request.Header.Set("X-Gitlab-Token", "t0ken")
	response, err := a.client.Do(request)
	check(t, err)
	response.Body.Close()
}

// inventory lists the containers, images and volumes of the host.
func (c *previewCluster) inventory(t testing.TB) []string {
	all, err := filepath.Glob(filepath.Join(c.data, "node", "volumes", "*"))
	check(t, err)
	for _, command := range []string{"ps -a --format {{.Names}}", "images --format {{.Repository}}", "volume ls -q"} {
		out, err := c.docker(t, strings.Fields(command)...)
		check(t, err)
		all = append(all, strings.Fields(out)...)
	}
	slices.Sort(all)
	return all
}

func TestComposePreviewIsIsolatedAndLeavesNothing(t *testing.T) {
	t.Parallel()
	c := newPreviewCluster(t, "PREVIEW_PASSWORD=sesame")
	v := startVisitors(t, c.router, 10*visitInterval)
	before := c.inventory(t)
	c.open(t, 7, 1)
	c.propose(t, 7, 2)
	awaitReleaseAt(t, c.router, previewURL("preview:sesame@", 7), 2)

	response, err := clientOf(c.router, false).Get(previewURL("", 7))
	check(t, err)
	response.Body.Close()
	if response.StatusCode != http.StatusUnauthorized || response.Header.Get("X-Robots-Tag") == "" {
		t.Errorf("without the password: %s, %v", response.Status, response.Header)
	}
	for _, host := range []string{"app", "app.blog.svc.cluster.local", c.host.IP.String()} {
		out, _ := c.try("exec", "blog-pr-7/app", "--", "timeout", "3", "wget", "-qO-", "http://"+host+":8080/")
		if strings.Contains(out, "release") != (host == "app") {
			t.Errorf("the preview gets %q from %s", out, host)
		}
	}

	c.gitea.Close(7)
	c.callWebhook(t)
	eventually(t, "the host has what it had before", func() error {
		if diff := cmp.Diff(before, c.inventory(t)); diff != "" {
			return errors.New(diff)
		}
		return nil
	})
	awaitReleaseAt(t, c.router, blogURL, 0)
	v.checkOrders(t)
}

// BenchmarkPreviews compares a push to a pull request with one to the branch, until the new code responds. Then it
// measures what 20 idle previews add to the CPU time of `mainstay up`.
func BenchmarkPreviews(b *testing.B) {
	c := newPreviewCluster(b, "PREVIEW_PASSWORD=")
	idleLoad := func() float64 {
		time.Sleep(time.Minute) // until the observation and the pruning have ended
		before := c.cpuTime(b)
		time.Sleep(time.Minute)
		return 100 * float64(c.cpuTime(b)-before) / float64(time.Minute)
	}
	without := idleLoad()
	c.open(b, 1, 1)
	var branch, preview []time.Duration
	for release := 100; b.Loop(); release += 2 {
		commit := c.prepareCommit(b, "release", map[string]string{"blog/release": fmt.Sprint(release)})
		start := c.moveBranch(b, commit)
		branch = append(branch, awaitReleaseAt(b, c.router, blogURL, release).Sub(start))
		c.converge(b, commit)
		start = c.propose(b, 1, release+1)
		preview = append(preview, awaitReleaseAt(b, c.router, previewURL("", 1), release+1).Sub(start))
		time.Sleep(3 * time.Second)
	}
	for pull := 2; pull <= 20; pull++ {
		c.open(b, pull, pull)
	}
	b.Logf("branch: %v; preview: %v; idle without previews: %.2f%%", branch, preview, without)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(median(preview))/float64(median(branch)), "of-branch")
	b.ReportMetric(idleLoad()-without, "added-%core")
}

// startPrivateService deploys a project without a published port, and returns a command that fetches its page.
func (c *previewCluster) startPrivateService(t testing.TB) string {
	const bank = "services: {app: {image: 'orders:1', command: [orders], expose: [8080], restart: always}}"
	c.converge(t, c.commit(t, "a private service", map[string]string{"bank/compose.yaml": bank}))
	address, err := c.try("exec", "bank/app", "--", "hostname", "-i")
	check(t, err)
	fetch := "timeout 3 wget -qO- http://" + strings.TrimSpace(address) + ":8080/"
	_, err = c.try("exec", "bank/app", "--", "sh", "-c", fetch)
	check(t, err)
	return fetch
}

func TestComposePreviewBuildCannotReachProduction(t *testing.T) {
	t.Parallel()
	c := newPreviewCluster(t, "PREVIEW_PASSWORD=")
	fetch := c.startPrivateService(t)
	published := "timeout 3 wget -qO- http://" + c.host.IP.String() + ":8080/"
	_, err := c.docker(t, "run", "-d", "--name", "neighbor", "orders:1")
	check(t, err)

	c.dockerfile += "RUN ! " + fetch + " && ! " + published + "\n"
	c.open(t, 7, 1)
	c.dockerfile += "RUN sleep 600\n"
	c.propose(t, 7, 2)
	eventually(t, "the next build runs", func() error {
		return findLine(c.host.Run(t, "nft", "list", "ruleset"), "ether saddr")
	})
	_, err = c.docker(t, "exec", "neighbor", "sh", "-c", published)
	check(t, err)
	trusted := map[string]string{"blog/Dockerfile": "FROM orders:1\nRUN " + strings.Replace(published, "3", "60", 1)}
	c.converge(t, c.commit(t, "production's builds are not restricted", trusted))
}

func TestComposePreviewBuildReachesPublicAddressesDNSAndTheProxy(t *testing.T) {
	t.Parallel()
	c := newPreviewCluster(t, "PREVIEW_PASSWORD=")
	const public, private = "192.0.2.1", "192.168.77.1"
	const serve = `for ip; do ip addr add $ip/32 dev eth0; done
		echo hello >/index.html; for port in 53 80 3128; do httpd -h / -p $port; done; hostname -i`
	_, err := c.docker(t, "run", "-d", "--name", "outside", "--cap-add", "NET_ADMIN", "orders:1")
	check(t, err)
	gateway, err := c.docker(t, "exec", "outside", "sh", "-ec", serve, "sh", public, private)
	check(t, err)
	for _, address := range []string{public, private} {
		c.host.Run(t, "ip", "route", "add", address, "via", strings.TrimSpace(gateway))
	}
	c.kill(t)
	c.env = append(c.env, "HTTPS_PROXY=http://"+private+":3128")
	c.up(t)

	const fetch = "wget -Y off -qO- http://"
	for _, allowed := range []string{public, private + ":53", private + ":3128"} {
		c.dockerfile += "RUN " + fetch + allowed + "\n"
	}
	c.dockerfile += "RUN ! timeout 3 " + fetch + private + "\n"
	c.open(t, 7, 1)
}

func TestComposePreviewCannotReachThePublicAddressOfAnyNode(t *testing.T) {
	t.Parallel()
	f := &fleet{network: testhost.NewNetwork(t)}
	first, second := f.newHostCluster(t, f.network.Host(t)), f.newHostCluster(t, f.network.BareHost(t))
	public := map[*cluster]string{first: "192.0.2.1", second: "192.0.2.2"}
	for node, other := range map[*cluster]*cluster{first: second, second: first} {
		node.host.Run(t, "ip", "address", "add", public[node]+"/32", "dev", "lo")
		other.host.Run(t, "ip", "route", "add", public[node], "via", node.host.IP.String())
	}
	c := newPreviewClusterOn(t, first.host, "PREVIEW_PASSWORD=")
	c.open(t, 7, 1) // before the second node joins
	f.cluster, f.address = c.cluster, c.host.IP.String()+serverPort
	f.joinHost(t, second, "n2")
	second.buildOrdersImage(t)

	for node, address := range public {
		const serve = "echo hello >/index.html; exec httpd -f -h / -p 9090"
		node.mustDocker(t, "run", "-d", "--network", "host", "orders:1", "sh", "-c", serve)
		fetch := "timeout 3 wget -qO- http://" + address + ":9090/"
		f.awaitOutput(t, []string{c.bin, "exec", "blog/app", "--", "sh", "-c", fetch}, "hello")
		eventually(t, "the preview cannot reach "+address, func() error {
			_, err := c.try("exec", "blog-pr-7/app", "--", "sh", "-c", "! "+fetch)
			return err
		})
		c.dockerfile += "RUN ! " + fetch + "\n"
	}
	c.open(t, 8, 2)
}
