package httptap

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/node/responselog"
)

// service is a Service with its endpoints.
type service struct {
	responselog.Service
	pods  map[netip.Addr]*pod
	ports []uint16 // those that have served a page; at most maxPorts
}

const maxPorts = 8

func (s *service) countServed(port uint16) {
	s.MarkBusy()
	if len(s.ports) < maxPorts && !slices.Contains(s.ports, port) {
		s.ports = append(s.ports, port)
	}
}

func (s *service) addTo(report *responses.Report, name types.NamespacedName, now time.Time) {
	s.AddTo(report, name, now)
	for _, port := range s.ports {
		report.Serving = append(report.Serving, responses.PortID(name.Namespace, name.Name, int32(port)))
	}
}

// Apply updates the Pods whose responses are recorded. See routing.Subscriber.
func (t *Tap) Apply(_ context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error {
	cidr, err := netip.ParsePrefix(n.Ranges.Pods)
	if err != nil {
		return fmt.Errorf("pod range of the cluster: %w", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	names := changed.Services
	if changed.Full {
		names = slices.AppendSeq(slices.Collect(maps.Keys(t.services)), maps.Keys(n.Services))
	}
	now := time.Now()
	for _, name := range names {
		t.setEndpoints(name, servingPods(n, name), now)
		if n.Services[name] == nil {
			delete(t.services, name)
		}
	}
	if cidr != t.cidr {
		t.cidr = cidr
		t.cidrChanged.Send()
	}
	return nil
}

// servingPods returns the Pods of a Service that serve and are not stopping, by address.
func servingPods(n *nodeproto.Network, name types.NamespacedName) map[netip.Addr]types.UID {
	pods := map[netip.Addr]types.UID{}
	if n.Services[name] == nil {
		return pods
	}
	for _, slice := range n.Slices[name] {
		if slice.Labels[nodeproto.DeclaredSliceLabel] != "" {
			continue
		}
		for _, e := range slice.Endpoints {
			isServing := ptr.Deref(e.Conditions.Serving, true) && !ptr.Deref(e.Conditions.Terminating, false)
			if !isServing || e.TargetRef == nil || len(e.Addresses) == 0 {
				continue
			}
			if address, err := netip.ParseAddr(e.Addresses[0]); err == nil {
				pods[address] = e.TargetRef.UID
			}
		}
	}
	return pods
}

// setEndpoints replaces the Pods of a Service. The caller holds mu.
func (t *Tap) setEndpoints(name types.NamespacedName, serving map[netip.Addr]types.UID, now time.Time) {
	if t.services[name] == nil {
		t.services[name] = &service{pods: map[netip.Addr]*pod{}}
	}
	s := t.services[name]
	for address, p := range s.pods {
		if serving[address] == p.uid {
			continue
		}
		delete(s.pods, address)
		delete(p.services, s)
		if len(p.services) == 0 && t.pods[address] == p {
			p.forgetPending(now)
			delete(t.pods, address)
		}
	}
	var logs []*responselog.Log
	for _, address := range slices.SortedFunc(maps.Keys(serving), netip.Addr.Compare) {
		if s.pods[address] == nil {
			s.pods[address] = t.podAt(address, serving[address], now)
			s.pods[address].services[s] = true
		}
		logs = append(logs, s.pods[address].log)
	}
	s.SetEndpoints(logs, now)
}

// podAt returns a Pod, and adds it if it is new. It may have taken over its predecessor's address.
func (t *Tap) podAt(address netip.Addr, uid types.UID, now time.Time) *pod {
	if p := t.pods[address]; p != nil {
		if p.uid == uid {
			return p
		}
		p.forgetPending(now)
	}
	t.pods[address] = &pod{uid: uid, log: responselog.NewLog(address), services: map[*service]bool{}}
	return t.pods[address]
}
