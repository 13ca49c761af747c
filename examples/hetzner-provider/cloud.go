package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/sched/nodepool/provider"
)

const (
	clusterLabel = "mainstay.dev/cluster"
	poolLabel    = "mainstay.dev/pool"
	pageSize     = 50 // the API's maximum
)

// labelValue matches what the API accepts as the value of a label. Anything else could change a selector's meaning.
var labelValue = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9._-]{0,61}[a-zA-Z0-9])?$`)

// cloud is a provider.Provider for one Hetzner Cloud project. Only api is required.
type cloud struct {
	api      api
	sshKey   string // name or ID
	network  int64
	firewall int64
	setup    []byte // a script that a machine runs before it starts the agent
}

// server is a machine, as the API describes it.
type server struct {
	ID      int64             `json:"id"`
	Name    string            `json:"name"`
	Created time.Time         `json:"created"`
	Labels  map[string]string `json:"labels"`
}

// Create implements provider.Provider.
func (c *cloud) Create(ctx context.Context, req provider.CreateRequest) error {
	body, err := c.newServer(req)
	if err != nil {
		return err
	}
	if err = c.api.call(ctx, http.MethodPost, "/servers", body, nil); err == nil {
		return nil
	}
	// Names are unique in a project, so a repeated call fails. It is also possible that only the response was lost.
	if existing, _ := c.servers(ctx, req.Cluster, req.Name); len(existing) > 0 {
		return nil
	}
	return err
}

// newServer returns the body of the request that creates a machine.
func (c *cloud) newServer(req provider.CreateRequest) (map[string]any, error) {
	body := map[string]any{
		"name":      req.Name,
		"labels":    map[string]string{clusterLabel: req.Cluster, poolLabel: req.Pool},
		"user_data": c.userData(req),
	}
	fields := map[string]string{"serverType": "server_type", "image": "image", "location": "location"}
	for _, name := range slices.Sorted(maps.Keys(req.Parameters)) {
		if fields[name] == "" {
			return nil, fmt.Errorf("pool %s has the unknown parameter %q: use serverType, image and location",
				req.Pool, name)
		}
		body[fields[name]] = req.Parameters[name]
	}
	if req.Parameters["serverType"] == "" || req.Parameters["image"] == "" {
		return nil, fmt.Errorf("pool %s needs the parameters serverType and image in mainstay.yaml", req.Pool)
	}
	if c.sshKey != "" {
		body["ssh_keys"] = []string{c.sshKey}
	}
	if c.network != 0 {
		body["networks"] = []int64{c.network}
	}
	if c.firewall != 0 {
		body["firewalls"] = []map[string]int64{{"firewall": c.firewall}}
	}
	return body, nil
}

// userData returns the cloud-init configuration that starts the packaged agent. It is JSON, which is also YAML, so no
// value can become a command.
func (c *cloud) userData(req provider.CreateRequest) string {
	file := func(path, mode, content string) map[string]string {
		return map[string]string{"path": path, "permissions": mode, "content": content}
	}
	flags := fmt.Sprintf("server: %q\nnode-name: %q\n", strings.Join(req.Servers, ","), req.Name)
	files := []map[string]string{
		file("/etc/mainstay/agent.yaml", "0644", flags),
		file("/etc/mainstay/agent.env", "0600", "MAINSTAY_TOKEN="+req.Token+"\n"),
	}
	var commands [][]string
	if len(c.setup) > 0 {
		files = append(files, file("/etc/mainstay/setup", "0700", string(c.setup)))
		commands = append(commands, []string{"/etc/mainstay/setup"})
	}
	commands = append(commands, []string{"systemctl", "enable", "--now", "mainstay-agent"})
	config, _ := json.Marshal(map[string]any{"write_files": files, "runcmd": commands}) // strings never fail
	return "#cloud-config\n" + string(config) + "\n"
}

// Delete implements provider.Provider.
func (c *cloud) Delete(ctx context.Context, req provider.DeleteRequest) error {
	found, err := c.servers(ctx, req.Cluster, req.Name)
	if err != nil || len(found) == 0 {
		return err
	}
	err = c.api.call(ctx, http.MethodDelete, fmt.Sprint("/servers/", found[0].ID), nil, nil)
	if errorCode(err) == "not_found" {
		return nil
	}
	return err
}

// List implements provider.Provider.
func (c *cloud) List(ctx context.Context, req provider.ListRequest) (machines []provider.Machine, err error) {
	found, err := c.servers(ctx, req.Cluster, "")
	for _, s := range found {
		machines = append(machines, provider.Machine{
			Cluster: s.Labels[clusterLabel],
			Pool:    s.Labels[poolLabel],
			Name:    s.Name,
			Created: s.Created,
		})
	}
	return machines, err
}

// servers returns the cluster's servers, sorted by ID. If name is not "", it returns at most the one of that name.
func (c *cloud) servers(ctx context.Context, cluster, name string) ([]server, error) {
	if !labelValue.MatchString(cluster) {
		return nil, fmt.Errorf("the cluster's name %q is not a valid label value in Hetzner Cloud", cluster)
	}
	query := url.Values{"label_selector": {clusterLabel + "==" + cluster + "," + poolLabel}, "sort": {"id:asc"}}
	if name != "" {
		query.Set("name", name)
	}
	found, last, err := c.page(ctx, query, 1)
	if err != nil || last <= 1 {
		return found, err
	}
	// A deletion moves servers to earlier pages. Reading backwards finds such a server twice, instead of never.
	found = nil
	for number := last; number > 0; number-- {
		page, _, err := c.page(ctx, query, number)
		if err != nil {
			return nil, err
		}
		if len(found) > 0 {
			page = slices.DeleteFunc(page, func(s server) bool { return s.ID >= found[0].ID })
		}
		found = append(page, found...)
	}
	return found, nil
}

// page returns one page of servers, and the number of the last page. That may be 0 on the last page.
func (c *cloud) page(ctx context.Context, query url.Values, number int) (servers []server, last int, err error) {
	var response struct {
		Servers []server `json:"servers"`
		Meta    struct {
			Pagination struct {
				LastPage int `json:"last_page"`
			} `json:"pagination"`
		} `json:"meta"`
	}
	query.Set("page", strconv.Itoa(number))
	query.Set("per_page", strconv.Itoa(pageSize))
	if err := c.api.call(ctx, http.MethodGet, "/servers?"+query.Encode(), nil, &response); err != nil {
		return nil, 0, err
	}
	if response.Servers == nil {
		return nil, 0, fmt.Errorf("%s responded without a list of servers: check HCLOUD_ENDPOINT", c.api.endpoint)
	}
	return response.Servers, response.Meta.Pagination.LastPage, nil
}
