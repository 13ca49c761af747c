package gitsync

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/timeline"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// inputPartBytes is the size of a RemotePart.
const inputPartBytes = 1 << 20

// storedInputs is a remote.Fetcher that prefers the versions and bytes in the store.
type storedInputs struct {
	view state.Reader
	next remote.Fetcher // nil if nothing may be fetched
}

func (s storedInputs) Fetch(ctx context.Context, request remote.Request) (remote.Download, error) {
	pins := storedPins(s.view)
	request.Pin = pins.Find(request)
	if request.Pin != nil && hasInput(s.view, request.Pin.Digest) {
		read := func(context.Context) ([]byte, error) { return readInput(s.view, request.Pin.Digest), nil }
		return remote.Pinned(request.Pin, read), nil
	}
	if s.next == nil {
		return remote.Download{}, remote.Unavailable(remote.HostOf(request.URL), "only the leader fetches")
	}
	if tables.Cluster(s.view) != nil && tables.Level(s.view) < object.RemoteLevel {
		const text = "%s is not locked, which needs format level %d: upgrade all servers, or run `mainstay lock`"
		return remote.Download{}, remote.Errorf(object.CodeUpgradeRequired, text, request.Ref, object.RemoteLevel)
	}
	download, err := s.next.Fetch(ctx, request)
	if err != nil {
		return download, err
	}
	return download, pins.Check(request, download)
}

func storedPins(r state.Reader) remote.Pins {
	if pins, ok := state.Get[*object.RemotePins](r, state.Key{Name: object.RemotePinsName}); ok {
		return pins.Spec.Inputs
	}
	return nil
}

func hasInput(r state.Reader, digest string) bool {
	_, ok := state.Get[*object.RemotePart](r, state.Key{Name: object.RemotePartName(digest, 0)})
	return ok
}

func readInput(r state.Reader, digest string) (data []byte) {
	for i := 0; ; i++ {
		part, ok := state.Get[*object.RemotePart](r, state.Key{Name: object.RemotePartName(digest, i)})
		if !ok {
			return data
		}
		data = append(data, part.Spec.Data...)
	}
}

// storeInputs stores the unlocked inputs of a commit that tx has activated or held, and deletes those that are no
// longer needed. downloads holds the bytes that the store lacks, by digest.
func storeInputs(tx *state.Txn, downloads map[string][]byte, now time.Time) {
	if tables.Level(tx) < object.RemoteLevel {
		return
	}
	pins, digests := neededInputs(tx), map[string]bool{}
	for _, in := range pins {
		digests[in.Digest] = true
		if data, ok := downloads[in.Digest]; ok && !hasInput(tx, in.Digest) {
			createParts(tx, in.Digest, data)
		}
	}
	for _, part := range slices.Collect(state.List[*object.RemotePart](tx, "")) {
		if !digests[part.Spec.Digest] {
			tx.Delete(part)
		}
	}
	putPins(tx, pins, now)
}

func neededInputs(r state.Reader) remote.Pins {
	active, ok := tables.RunningRevision(r, "")
	if !ok {
		return nil
	}
	revisions := timeline.Of("", slices.Collect(state.List[*object.Revision](r, "")))
	return remote.KeptPins(active, revisions, tables.Cluster(r).Status.Head)
}

func createParts(tx *state.Txn, digest string, data []byte) {
	for i := 0; i == 0 || len(data) > 0; i++ {
		size := min(len(data), inputPartBytes)
		part := &object.RemotePart{Spec: object.RemotePartSpec{Digest: digest, Data: data[:size]}}
		part.Name, data = object.RemotePartName(digest, i), data[size:]
		tx.Create(part)
	}
}

func putPins(tx *state.Txn, inputs []object.RemoteInput, now time.Time) {
	slices.SortFunc(inputs, func(a, b object.RemoteInput) int { return strings.Compare(a.Key, b.Key) })
	const recordLength = 32
	digest := remote.DigestOf(fmt.Appendf(nil, "%#v", inputs))
	pins := &object.RemotePins{Spec: object.RemotePinsSpec{
		Record:    digest[len(digest)-recordLength:],
		ChangedAt: *timestamp(now),
		Inputs:    inputs,
	}}
	pins.Name = object.RemotePinsName
	switch old, ok := state.Get[*object.RemotePins](tx, state.KeyOf(pins)); {
	case !ok && len(inputs) > 0:
		tx.Create(pins)
	case ok && len(inputs) == 0:
		tx.Delete(old)
	case ok && old.Spec.Record != pins.Spec.Record:
		pins.ObjectMeta = *old.ObjectMeta.DeepCopy()
		tx.Update(pins)
	}
}

// keepInputs records a commit's inputs, and reads those that must be stored.
func (c *loadedCommit) keepInputs(ctx context.Context, view state.Reader, inputs []remote.Input) (err error) {
	c.inputs, c.downloads = nil, map[string][]byte{}
	for _, in := range inputs {
		c.inputs = append(c.inputs, in.RemoteInput)
		if digest := in.RemoteInput.Digest; !in.Locked && !c.isProposal && !hasInput(view, digest) {
			if c.downloads[digest], err = in.Bytes(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// liveSecret returns a Secret of the store, by namespace/name.
func liveSecret(r state.Reader, key string) *remote.Secret {
	namespace, name, _ := strings.Cut(key, "/")
	data := func(context.Context) map[string][]byte {
		if secret, ok := state.Get[*corev1.Secret](r, state.Key{Namespace: namespace, Name: name}); ok {
			return secret.Data
		}
		return nil
	}
	return &remote.Secret{Namespace: namespace, Name: name, Data: data}
}

// Audience says who has made a proposal, and so which inputs it may read.
type Audience int

const (
	// Anyone gets no input that the cluster has fetched with credentials.
	Anyone Audience = iota
	// Pusher may push to the repository, and so may read the private inputs of the active commit.
	Pusher
)

// proposalInputs is the remote.Fetcher for a tree that nobody has accepted yet.
type proposalInputs struct {
	view     state.Reader
	audience Audience
	fetcher  serverFetcher
}

// ProposalInputs returns the Fetcher for one plan. It stores nothing, fetches only from the hosts of the active commit,
// and ignores the credentials that the proposal names.
func (c Config) ProposalInputs(view state.Reader, audience Audience, rule netguard.Rule) remote.Fetcher {
	return &proposalInputs{view: view, audience: audience, fetcher: c.newServerFetcher(rule)}
}

func (p *proposalInputs) Fetch(ctx context.Context, request remote.Request) (remote.Download, error) {
	host := remote.HostOf(request.URL)
	if pin := storedPins(p.view).Find(request); pin != nil && len(pin.Secrets) > 0 && p.audience == Anyone {
		return remote.Download{}, remote.Unavailable(host, "its inputs are private: run `mainstay lock`")
	}
	download, err := storedInputs{p.view, fetcherFunc(p.download)}.Fetch(ctx, request)
	if down, ok := errors.AsType[*fetch.HostError](err); ok {
		err = remote.Unavailable(host, down.Reason)
	}
	return download, err
}

func (p *proposalInputs) download(ctx context.Context, request remote.Request) (remote.Download, error) {
	host, isKnown := remote.HostOf(request.URL), false
	request.Secrets = nil
	fetcher := remote.Fetcher(p.fetcher.client)
	active, _ := state.Get[*object.Revision](p.view, state.Key{Name: tables.LastGoodRevision(p.view)})
	for i := 0; active != nil && i < len(active.Spec.Inputs); i++ {
		in := active.Spec.Inputs[i]
		isKnown = isKnown || remote.HostOf(in.URL) == host
		isSame := in.Type == string(request.Type) && in.URL == remote.PublicURL(request.URL) && in.Name == request.Name
		switch {
		case !isSame || p.audience != Pusher || request.Secrets != nil:
		case slices.Contains(in.Secrets, remote.ServerCredentials):
			fetcher = p.fetcher
		default:
			request.PlainHTTP, request.PassCredentials = in.PlainHTTP, in.PassCredentials
			for _, key := range in.Secrets {
				request.Secrets = append(request.Secrets, liveSecret(p.view, key))
			}
		}
	}
	if !isKnown {
		const reason = "the active commit does not use this host, so a plan may not: run `mainstay lock`"
		return remote.Download{}, remote.Unavailable(host, reason)
	}
	return fetcher.Fetch(ctx, request)
}

type fetcherFunc func(context.Context, remote.Request) (remote.Download, error)

func (f fetcherFunc) Fetch(ctx context.Context, request remote.Request) (remote.Download, error) {
	return f(ctx, request)
}

// Unavailable returns the first problem about an input that could not be fetched. The others may only follow from it.
func Unavailable(problems []object.Problem) (object.Problem, bool) {
	for _, p := range problems {
		if p.Code == object.CodeUnavailable {
			return p, true
		}
	}
	return object.Problem{}, false
}
