package gitsync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/sideband"
	"github.com/go-git/go-git/v5/plumbing/transport"
	"github.com/go-git/go-git/v5/plumbing/transport/client"
)

// packRequest asks a host for a pack.
type packRequest struct {
	refs        []plumbing.ReferenceName // their commits are added to wants; a ref that does not exist is ignored
	wants       []plumbing.Hash
	haves       []plumbing.Hash // the commits that need not be sent
	depth       int             // 0 for the whole history; otherwise haves lack their parents
	thin        bool            // deltas may be based on the files of haves
	commitsOnly bool            // a host that does not support filters sends trees and files anyway
}

// packReceiver reads the pack that a host sends for wants.
type packReceiver func(pack io.Reader, wants []plumbing.Hash) error

// resolve adds the commits of r.refs to r.wants, and returns the wants that are not among the haves.
func (r *packRequest) resolve(hashOf func(plumbing.ReferenceName) plumbing.Hash) (missing []plumbing.Hash) {
	for _, ref := range r.refs {
		if hash := hashOf(ref); !hash.IsZero() {
			r.wants = append(r.wants, hash)
		}
	}
	for _, hash := range r.wants {
		if !slices.Contains(r.haves, hash) && !slices.Contains(missing, hash) {
			missing = append(missing, hash)
		}
	}
	return missing
}

// download sends a request, and passes the response to receive. It does not call receive if nothing is missing. It
// prefers version 2 of the protocol, because older versions begin with a list of all refs.
func (s *remoteRepository) download(ctx context.Context, request packRequest, receive packReceiver) error {
	if !s.needsFullList {
		if err := s.downloadV2(ctx, request, receive); !errors.Is(err, errNoVersion2) {
			return err
		}
	}
	return s.downloadV0(ctx, request, receive)
}

var errNoVersion2 = errors.New("the host has not offered version 2 of Git's protocol")

func (s *remoteRepository) downloadV2(ctx context.Context, request packRequest, receive packReceiver) error {
	upload, err := s.dial(ctx, "")
	if err != nil {
		return errNoVersion2 // go-git follows more redirects, and gives better errors
	}
	defer upload.close()
	refs := &refList{hashes: map[plumbing.ReferenceName]plumbing.Hash{}}
	if refs.readAdvertisement(upload.advertisement, plumbing.HEAD) != nil || !refs.v2 {
		return errNoVersion2
	}
	for _, ref := range request.refs {
		if err := upload.listRefs(ref.String(), refs); err != nil {
			return err
		}
	}
	missing := request.resolve(func(ref plumbing.ReferenceName) plumbing.Hash { return refs.hashes[ref] })
	if len(missing) == 0 {
		return nil
	}
	resp, err := upload.send(fetchCommand(request, missing, refs.fetchFeatures))
	if err != nil {
		return err
	}
	if err := skipToPack(resp); err != nil {
		return err
	}
	return receive(sideband.NewDemuxer(sideband.Sideband64k, resp), request.wants)
}

// fetchCommand returns the version 2 fetch command. features are those that the host supports.
func fetchCommand(request packRequest, wants []plumbing.Hash, features []string) []byte {
	arguments := []string{"no-progress", "ofs-delta"}
	addEach := func(verb string, hashes []plumbing.Hash) {
		for _, hash := range hashes {
			arguments = append(arguments, verb+" "+hash.String())
		}
	}
	if request.thin {
		arguments = append(arguments, "thin-pack")
	}
	if request.depth > 0 && slices.Contains(features, "shallow") {
		addEach("shallow", request.haves)
		arguments = append(arguments, "deepen "+strconv.Itoa(request.depth))
	}
	if request.commitsOnly && slices.Contains(features, "filter") {
		arguments = append(arguments, "filter tree:0")
	}
	addEach("want", wants)
	addEach("have", request.haves)
	return encodeCommand("fetch", append(arguments, "done")...)
}

// skipToPack reads the sections of a version 2 response that come before the pack. go-git's scanner cannot read the
// delimiter between them.
func skipToPack(resp io.Reader) error {
	const lengthSize = 4
	for {
		prefix := make([]byte, lengthSize)
		if _, err := io.ReadFull(resp, prefix); err != nil {
			return err
		}
		length, err := strconv.ParseUint(string(prefix), 16, 16)
		if err != nil {
			return errors.New("the response is not Git's protocol")
		}
		payload := make([]byte, max(int(length)-lengthSize, 0))
		if _, err := io.ReadFull(resp, payload); err != nil {
			return err
		}
		line := strings.TrimSpace(string(payload))
		if message, failed := strings.CutPrefix(line, "ERR "); failed {
			return fmt.Errorf("the host says %q", message)
		}
		if line == "packfile" {
			return nil
		}
	}
}

func (s *remoteRepository) downloadV0(ctx context.Context, request packRequest, receive packReceiver) error {
	ctx = s.guard.attach(ctx)
	conn, err := s.connect(ctx)
	if err != nil {
		return &unreachableError{err}
	}
	defer conn.close()
	session, err := openSession(conn)
	if err != nil {
		return err
	}
	defer session.Close()
	advertised, err := session.AdvertisedReferencesContext(ctx)
	if err != nil {
		return err
	}
	missing := request.resolve(func(ref plumbing.ReferenceName) plumbing.Hash {
		return advertised.References[ref.String()]
	})
	if len(missing) == 0 {
		return nil
	}
	encoded, err := uploadRequest(request, missing, advertised.Capabilities)
	if err != nil {
		return err
	}
	resp, err := session.UploadPack(ctx, encoded)
	if err != nil {
		return err
	}
	defer resp.Close()
	return receive(withoutSideband(encoded, resp), request.wants)
}

func openSession(conn connection) (transport.UploadPackSession, error) {
	endpoint, err := transport.NewEndpoint(conn.url)
	if err != nil {
		return nil, err
	}
	gitClient, err := client.NewClient(endpoint)
	if err != nil {
		return nil, err
	}
	return gitClient.NewUploadPackSession(endpoint, conn.auth)
}

// uploadRequest is like fetchCommand for older versions of the protocol.
func uploadRequest(
	request packRequest, wants []plumbing.Hash, supported *capability.List,
) (encoded *packp.UploadPackRequest, err error) {
	encoded = packp.NewUploadPackRequestFromCapabilities(supported)
	encoded.Wants = wants
	encoded.Haves = slices.Clone(request.haves) // go-git sorts them
	if !request.thin {
		encoded.Capabilities.Delete(capability.ThinPack)
	}
	if request.depth > 0 && supported.Supports(capability.Shallow) {
		encoded.Shallows = slices.Clone(request.haves)
		encoded.Depth = packp.DepthCommits(request.depth)
		err = encoded.Capabilities.Set(capability.Shallow)
	}
	if request.commitsOnly && supported.Supports(capability.Filter) {
		encoded.Filter = packp.FilterTreeDepth(0)
		err = errors.Join(err, encoded.Capabilities.Set(capability.Filter))
	}
	return encoded, err
}

// withoutSideband extracts the pack from a host's response. The response may also carry progress messages.
func withoutSideband(request *packp.UploadPackRequest, resp io.Reader) io.Reader {
	switch {
	case request.Capabilities.Supports(capability.Sideband64k):
		return sideband.NewDemuxer(sideband.Sideband64k, resp)
	case request.Capabilities.Supports(capability.Sideband):
		return sideband.NewDemuxer(sideband.Sideband, resp)
	}
	return resp
}
