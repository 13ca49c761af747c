//lint:file-ignore SA1019 Endpoints are deprecated, but clients such as Prometheus still read them

package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"iter"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func newEndpoints() object.Object { return &corev1.Endpoints{} }

// endpointsSource merges the EndpointSlices of each Service into one Endpoints object.
type endpointsSource struct{}

// serviceSlices holds EndpointSlices by the key of their Service. Each list is sorted by name.
type serviceSlices map[state.Key][]*discoveryv1.EndpointSlice

func (endpointsSource) get(view *state.Snapshot, key state.Key) object.Object {
	return endpointsOf(key, slices.Collect(state.ListBy(view, tables.SlicesByService, key.Namespace+"/"+key.Name)))
}

func (endpointsSource) list(at moment, namespace string) (iter.Seq[object.Object], error) {
	all, err := slicesAt(at, namespace)
	if err != nil {
		return nil, err
	}
	return func(yield func(object.Object) bool) {
		for _, key := range slices.SortedFunc(maps.Keys(all), state.Key.Compare) {
			if !yield(endpointsOf(key, all[key])) {
				return
			}
		}
	}, nil
}

func (endpointsSource) changes(after moment, namespace string) (feed, error) {
	all, err := slicesAt(after, namespace)
	if err != nil {
		return nil, err
	}
	stored, err := after.changes(object.KindFor[*discoveryv1.EndpointSlice]())
	return &endpointsFeed{stored: stored, namespace: namespace, all: all}, err
}

func slicesAt(at moment, namespace string) (serviceSlices, error) {
	stored, err := at.list(object.KindFor[*discoveryv1.EndpointSlice](), namespace)
	if err != nil {
		return nil, err
	}
	all := serviceSlices{}
	for obj := range stored {
		if key := serviceKeyOf(obj); key.Name != "" {
			all[key] = append(all[key], obj.(*discoveryv1.EndpointSlice))
		}
	}
	return all, nil
}

// serviceKeyOf returns the key of an EndpointSlice's Service. The name is "" if there is none, or if slice is nil.
func serviceKeyOf(slice object.Object) state.Key {
	if slice == nil {
		return state.Key{}
	}
	return state.Key{Namespace: slice.GetNamespace(), Name: slice.GetLabels()[discoveryv1.LabelServiceName]}
}

// endpointsFeed turns changes of EndpointSlices into changes of Endpoints.
type endpointsFeed struct {
	stored    feed
	namespace string
	all       serviceSlices // as of the last change read
	backlog   backlog
}

// Next implements feed.
func (f *endpointsFeed) Next(ctx context.Context, buf []change) (int, error) {
	return f.backlog.next(buf, func() error {
		n, err := f.stored.Next(ctx, buf)
		for _, c := range buf[:n] {
			// There are two Services if the slice has moved from one to another.
			for _, service := range slices.Compact([]state.Key{serviceKeyOf(c.Old), serviceKeyOf(c.New)}) {
				f.apply(service, c)
			}
		}
		clear(buf[:n])
		return err
	})
}

// apply adds what the change of a slice does to the Endpoints of one Service.
func (f *endpointsFeed) apply(service state.Key, c change) {
	if service.Name == "" || f.namespace != "" && service.Namespace != f.namespace {
		return
	}
	before, name := endpointsOf(service, f.all[service]), keyOfChange(c).Name
	parts := slices.DeleteFunc(f.all[service], func(s *discoveryv1.EndpointSlice) bool { return s.Name == name })
	if serviceKeyOf(c.New) == service {
		parts = append(parts, c.New.(*discoveryv1.EndpointSlice))
		slices.SortFunc(parts, func(a, b *discoveryv1.EndpointSlice) int { return cmp.Compare(a.Name, b.Name) })
	}
	after := endpointsOf(service, parts)
	if after == nil {
		delete(f.all, service)
	} else {
		f.all[service] = parts
		after.SetResourceVersion(formatVersion(c.Version))
	}
	f.backlog = append(f.backlog, change{Version: c.Version, Old: before, New: after})
}

// endpointsOf returns the Endpoints of a Service with these slices, or nil if there are none.
func endpointsOf(service state.Key, parts []*discoveryv1.EndpointSlice) object.Object {
	if len(parts) == 0 {
		return nil
	}
	e := &corev1.Endpoints{
		TypeMeta: typeOf(endpointsKind),
		ObjectMeta: metav1.ObjectMeta{
			Namespace:         service.Namespace,
			Name:              service.Name,
			UID:               derivedUID(endpointsKind, service.String()),
			Labels:            maps.Clone(parts[0].Labels),
			CreationTimestamp: parts[0].CreationTimestamp,
		},
	}
	delete(e.Labels, discoveryv1.LabelServiceName)
	delete(e.Labels, discoveryv1.LabelManagedBy)
	var newest state.Version
	for _, slice := range parts {
		version, _ := parseVersion(slice.ResourceVersion) // the store has set it
		newest = max(newest, version)
		if slice.CreationTimestamp.Before(&e.CreationTimestamp) {
			e.CreationTimestamp = slice.CreationTimestamp
		}
		e.Subsets = addSubset(e.Subsets, subsetOf(slice))
	}
	e.ResourceVersion = formatVersion(newest)
	return e
}

// addSubset adds the addresses of a subset to the one with the same ports, or else appends it.
func addSubset(all []corev1.EndpointSubset, s corev1.EndpointSubset) []corev1.EndpointSubset {
	if len(s.Addresses)+len(s.NotReadyAddresses) == 0 {
		return all
	}
	for i := range all {
		if apiequality.Semantic.DeepEqual(all[i].Ports, s.Ports) {
			all[i].Addresses = append(all[i].Addresses, s.Addresses...)
			all[i].NotReadyAddresses = append(all[i].NotReadyAddresses, s.NotReadyAddresses...)
			return all
		}
	}
	return append(all, s)
}

// subsetOf converts a slice. As in Kubernetes, terminating Pods are left out unless the Service publishes them.
func subsetOf(slice *discoveryv1.EndpointSlice) (subset corev1.EndpointSubset) {
	if slice.AddressType == discoveryv1.AddressTypeFQDN {
		return subset
	}
	for _, p := range slice.Ports {
		subset.Ports = append(subset.Ports, corev1.EndpointPort{
			Name:        ptr.Deref(p.Name, ""),
			Port:        ptr.Deref(p.Port, 0),
			Protocol:    ptr.Deref(p.Protocol, corev1.ProtocolTCP),
			AppProtocol: p.AppProtocol,
		})
	}
	for _, e := range slice.Endpoints {
		if len(e.Addresses) == 0 {
			continue
		}
		address := corev1.EndpointAddress{
			IP:        e.Addresses[0], // Kubernetes gives no meaning to further addresses
			Hostname:  ptr.Deref(e.Hostname, ""),
			NodeName:  e.NodeName,
			TargetRef: e.TargetRef,
		}
		switch {
		case ptr.Deref(e.Conditions.Ready, true):
			subset.Addresses = append(subset.Addresses, address)
		case !ptr.Deref(e.Conditions.Terminating, false):
			subset.NotReadyAddresses = append(subset.NotReadyAddresses, address)
		}
	}
	return subset
}

// endpointsCell returns the first ready addresses with their ports, for a Table.
func endpointsCell(obj object.Object) string {
	const shown = 3
	var all []string
	for _, subset := range obj.(*corev1.Endpoints).Subsets {
		for _, address := range subset.Addresses {
			if len(subset.Ports) == 0 {
				all = append(all, address.IP)
			}
			for _, p := range subset.Ports {
				all = append(all, net.JoinHostPort(address.IP, strconv.Itoa(int(p.Port))))
			}
		}
	}
	if len(all) > shown {
		return fmt.Sprintf("%s + %d more...", strings.Join(all[:shown], ","), len(all)-shown)
	}
	return cmp.Or(strings.Join(all, ","), "<none>")
}

func typeOf(kind object.Kind) metav1.TypeMeta {
	return metav1.TypeMeta{Kind: kind.Kind, APIVersion: kind.GroupVersion().String()}
}

// derivedUID returns the uid of a derived object. It is the same on every server.
func derivedUID(kind object.Kind, origin string) types.UID {
	h := sha256.Sum256([]byte(kind.Resource + "/" + origin))
	return types.UID(fmt.Sprintf("%x-%x-%x-%x-%x", h[:4], h[4:6], h[6:8], h[8:10], h[10:16]))
}
