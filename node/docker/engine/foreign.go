package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

const (
	// ForeignTTL bounds how long `docker network connect` and `disconnect` go unnoticed. They can change a
	// container's published ports, and their events are not followed.
	ForeignTTL = time.Minute
	// ListLag is how long a list may lag behind an event: the engine reports an exit before it cleans up.
	ListLag = 5 * time.Second
)

// Compose's labels.
const (
	ComposeProjectLabel = "com.docker.compose.project"
	ComposeServiceLabel = "com.docker.compose.service"
	ComposeOneOffLabel  = "com.docker.compose.oneoff" // "True" for `docker compose run`, else "False"
	// ProjectSuffix follows the name of a project in the labels of our containers. Compose allows no dot in a name, so
	// it never takes them for its own: `docker-compose down` would stop all containers that have the project's label.
	ProjectSuffix = ".mainstay"
)

// ForeignCache holds the running containers of others. The engine cannot omit our own containers from a list, so
// reading these costs as much as a relist. Safe for concurrent use.
type ForeignCache struct {
	mu            sync.Mutex // guards the fields below
	containers    []container.Summary
	listedAt      time.Time // when the request for containers began
	invalidatedAt time.Time
}

// Get returns the last list, and whether it may still be used.
func (c *ForeignCache) Get(now time.Time) (containers []container.Summary, valid bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	valid = c.listedAt.After(c.invalidatedAt.Add(ListLag)) && now.Sub(c.listedAt) < ForeignTTL
	return c.containers, valid
}

// Set stores a list that was requested at listedAt.
func (c *ForeignCache) Set(containers []container.Summary, listedAt time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.containers = containers
	c.listedAt = listedAt
}

// Invalidate records that a container has changed.
func (c *ForeignCache) Invalidate(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.invalidatedAt = now
}

// ListRunningForeign returns the running containers of others, which the caller must not modify. It uses the cache only
// while events are followed.
func (e *Client) ListRunningForeign(ctx context.Context) ([]container.Summary, error) {
	now := time.Now()
	foreign, valid := e.Foreign.Get(now)
	if valid && e.Cache.followsEvents() {
		return foreign, nil
	}
	foreign, err := e.ListForeign(ctx, container.ListOptions{})
	if err != nil {
		return nil, err
	}
	e.Foreign.Set(foreign, now)
	return foreign, nil
}

// ListForeignPorts returns the ports that the containers of others publish.
func (e *Client) ListForeignPorts(ctx context.Context) (hostport.Users, error) {
	foreign, err := e.ListRunningForeign(ctx)
	return publishedPorts(foreign), err
}

func publishedPorts(containers []container.Summary) (users hostport.Users) {
	for _, c := range containers {
		for _, p := range c.Ports {
			address := ParseAddr(p.IP)
			if p.PublicPort == 0 || !address.Is4() {
				continue
			}
			port := fmt.Sprintf("%d/%s", p.PublicPort, strings.ToUpper(p.Type))
			users = append(users, hostport.User{Address: address, Port: port, Name: "container " + ForeignName(c)})
		}
	}
	return users
}

// ListForeign returns the containers of others that match the filters, the newest first.
func (e *Client) ListForeign(ctx context.Context, options container.ListOptions) ([]container.Summary, error) {
	ctx, endCall := BeginCall(ctx, ReadTimeout, "list containers")
	list, err := e.API().ContainerList(ctx, options)
	return slices.DeleteFunc(list, func(c container.Summary) bool {
		return c.Labels[LabelCluster] == e.Cluster || c.Labels[LabelHelper] != ""
	}), endCall(err)
}

// ForeignName returns a container's own name. Each legacy link adds another one, with a second slash.
func ForeignName(c container.Summary) string {
	for _, name := range c.Names {
		if strings.LastIndex(name, "/") == 0 {
			return name[1:]
		}
	}
	return c.ID
}

// ProjectOf returns the name that Compose has for the project of a Pod, or "".
func ProjectOf(p *corev1.Pod) string { return p.Annotations[dockeropts.PodOptionKey("project")] }

// DescribeContainers names a few containers.
func DescribeContainers(list []container.Summary) string {
	names := make([]string, len(list))
	for i, c := range list {
		names[i] = ForeignName(c)
	}
	slices.Sort(names)
	return display.FirstFew(names)
}
