package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
)

const (
	// foreignPortsTTL bounds how long `docker network connect` and `disconnect` go unnoticed. They can change a
	// container's published ports, and their events are not followed.
	foreignPortsTTL = time.Minute
	// listLag is how long a list may lag behind an event: the engine reports an exit before it cleans up.
	listLag = 5 * time.Second
)

// foreignPortsCache holds the ports that the containers of others publish. The engine cannot omit our own containers
// from a list, so reading these ports costs as much as a relist. Safe for concurrent use.
type foreignPortsCache struct {
	mu            sync.Mutex // guards the fields below
	users         hostport.Users
	listedAt      time.Time // when the request for users began
	invalidatedAt time.Time
}

func (c *foreignPortsCache) get(now time.Time) (users hostport.Users, valid bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	valid = c.listedAt.After(c.invalidatedAt.Add(listLag)) && now.Sub(c.listedAt) < foreignPortsTTL
	return slices.Clone(c.users), valid
}

func (c *foreignPortsCache) set(users hostport.Users, listedAt time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.users = slices.Clone(users)
	c.listedAt = listedAt
}

func (c *foreignPortsCache) invalidate(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.invalidatedAt = now
}

// listForeignPorts returns the ports that the containers of others publish. It uses the cache only while events are
// followed.
func (e *engine) listForeignPorts(ctx context.Context) (hostport.Users, error) {
	now := time.Now()
	users, valid := e.foreignPorts.get(now)
	if valid && e.cache.followsEvents() {
		return users, nil
	}
	foreign, err := e.listForeign(ctx, container.ListOptions{})
	if err != nil {
		return nil, err
	}
	users = publishedPorts(foreign)
	e.foreignPorts.set(users, now)
	return users, nil
}

func publishedPorts(containers []container.Summary) (users hostport.Users) {
	for _, c := range containers {
		for _, p := range c.Ports {
			address := parseAddr(p.IP)
			if p.PublicPort == 0 || !address.Is4() {
				continue
			}
			port := fmt.Sprintf("%d/%s", p.PublicPort, strings.ToUpper(p.Type))
			users = append(users, hostport.User{Address: address, Port: port, Name: "container " + foreignName(c)})
		}
	}
	return users
}
