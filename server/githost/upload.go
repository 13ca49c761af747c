package githost

import (
	"bufio"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/sideband"

	"github.com/mainstay-cluster/mainstay/gitsync/origin"
)

// maxRequest bounds the size of a fetch request, which lists the commits that the client has.
const maxRequest = 16 << 20

// fetch is a parsed fetch request.
type fetch struct {
	origin.Selection
	can   []string // the client's capabilities
	depth int      // how many commits of history to send; 0 means all
}

// upload answers a clone or a fetch. It is stateless: the client repeats its earlier lines in each request.
func (h *Host) upload(w http.ResponseWriter, r *http.Request) error {
	if err := h.fetches.Acquire(r.Context(), 1); err != nil {
		return err
	}
	defer h.fetches.Release(1)
	in, err := bodyOf(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return err
	}
	lines := pktline.NewScanner(io.LimitReader(in, maxRequest))
	f, err := readFetch(lines)
	var repo *origin.Repository
	if err == nil {
		repo, err = h.Origin.Open()
	}
	if err == nil {
		err = mayFetch(repo, f.Wants)
	}
	w.Header().Set("Content-Type", "application/x-"+uploadPack+"-result")
	out := bufio.NewWriterSize(w, pktline.OversizePayloadMax)
	if err != nil {
		_ = pktline.NewEncoder(out).Encodef("ERR %s\n", err) // git shows it
		return errors.Join(err, out.Flush())
	}
	if len(f.Wants) == 0 {
		return nil
	}
	if err := f.answer(repo, lines, out); err != nil {
		return err
	}
	return out.Flush()
}

// bodyOf returns the body of a request. Git compresses long ones.
func bodyOf(r *http.Request) (io.Reader, error) {
	if r.Header.Get("Content-Encoding") == "gzip" {
		return gzip.NewReader(r.Body)
	}
	return r.Body, nil
}

// readFetch reads what the client wants.
func readFetch(lines *pktline.Scanner) (f fetch, err error) {
	f.Lacks = map[plumbing.Hash]bool{}
	for lines.Scan() {
		verb, rest, _ := strings.Cut(strings.TrimSuffix(string(lines.Bytes()), "\n"), " ")
		switch verb {
		case "":
			return f, nil
		case "want":
			hash, can, _ := strings.Cut(rest, " ")
			f.Wants = append(f.Wants, plumbing.NewHash(hash))
			f.can = append(f.can, strings.Fields(can)...)
		case "shallow":
			f.Lacks[plumbing.NewHash(rest)] = true
		case "deepen":
			if f.depth, err = strconv.Atoi(rest); err != nil || f.depth < 0 {
				return f, fmt.Errorf("%q is no depth", rest)
			}
		default:
			return f, fmt.Errorf("this repository does not know %q", verb)
		}
	}
	return f, lines.Err()
}

// mayFetch refuses objects that are unreachable from every reference. Objects need not be tips, because a branch may
// have moved since it was advertised.
func mayFetch(repo *origin.Repository, wants []plumbing.Hash) error {
	unreached, err := repo.Unreached(wants)
	if err == nil && len(unreached) > 0 {
		err = fmt.Errorf("not our ref %s", unreached[0])
	}
	return err
}

// answer negotiates the common commits with the client, and then sends the objects that it lacks.
func (f *fetch) answer(repo *origin.Repository, lines *pktline.Scanner, out *bufio.Writer) error {
	if err := f.cut(repo, pktline.NewEncoder(out)); err != nil {
		return err
	}
	if ready, err := f.negotiate(repo, lines, pktline.NewEncoder(out)); err != nil || !ready {
		return err
	}
	objects, err := repo.Select(f.Selection)
	if err != nil {
		return err
	}
	var kind sideband.Type
	switch {
	case slices.Contains(f.can, "side-band-64k"):
		kind = sideband.Sideband64k
	case slices.Contains(f.can, "side-band"):
		kind = sideband.Sideband
	default:
		return repo.WritePack(out, objects)
	}
	band := bufio.NewWriterSize(sideband.NewMuxer(kind, out), pktline.MaxPayloadSize-1)
	if err := repo.WritePack(band, objects); err != nil {
		return err
	}
	return errors.Join(band.Flush(), pktline.NewEncoder(out).Flush())
}

// cut computes the boundary of a shallow fetch and sends it to the client.
func (f *fetch) cut(repo *origin.Repository, out *pktline.Encoder) error {
	f.Cut = maps.Clone(f.Lacks)
	if f.depth == 0 {
		return nil
	}
	edge, nearer, err := repo.Edge(f.Wants, f.depth)
	if err != nil {
		return err
	}
	for hash := range edge {
		if !f.Lacks[hash] {
			err = errors.Join(err, out.Encodef("shallow %s", hash))
		}
		f.Cut[hash] = true
	}
	for hash := range f.Lacks {
		if !nearer[hash] {
			continue
		}
		err = errors.Join(err, out.Encodef("unshallow %s", hash))
		delete(f.Cut, hash)
		parents, missing := repo.Parents(hash)
		f.Wants = append(f.Wants, parents...)
		err = errors.Join(err, missing)
	}
	return errors.Join(err, out.Flush())
}

// negotiate reads which commits the client has, and acknowledges the ones that this repository has too. It returns true
// once the client has sent "done".
func (f *fetch) negotiate(
	repo *origin.Repository, lines *pktline.Scanner, out *pktline.Encoder,
) (ready bool, err error) {
	detailed := slices.Contains(f.can, "multi_ack_detailed")
	many := detailed || slices.Contains(f.can, "multi_ack")
	for lines.Scan() {
		verb, rest, _ := strings.Cut(strings.TrimSuffix(string(lines.Bytes()), "\n"), " ")
		common := len(f.Haves)
		switch {
		case verb == "have" && repo.HasEncodedObject(plumbing.NewHash(rest)) == nil:
			f.Haves = append(f.Haves, plumbing.NewHash(rest))
			switch {
			case detailed:
				err = out.Encodef("ACK %s common\n", rest)
			case many:
				err = out.Encodef("ACK %s continue\n", rest)
			case common == 0:
				err = out.Encodef("ACK %s\n", rest)
			}
		case verb == "" && (many || common == 0), verb == "done" && common == 0:
			err = out.EncodeString("NAK\n")
		case verb == "done" && many:
			err = out.Encodef("ACK %s\n", f.Haves[common-1])
		}
		if err != nil || verb == "done" || verb == "" {
			return verb == "done", err
		}
	}
	return false, lines.Err()
}
