package gitsync

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/pktline"
)

// references holds the references that a host has listed so far.
type references struct {
	v2     bool                   // the host speaks version 2 of Git's protocol
	target plumbing.ReferenceName // the branch that HEAD points to; "" if the host did not say
	head   plumbing.Hash          // the commit of HEAD, if target is not known
	hashes map[plumbing.ReferenceName]plumbing.Hash
}

// has reports whether a reference is listed. For HEAD, it checks the branch that HEAD points to.
func (r *references) has(name plumbing.ReferenceName) bool {
	if name == plumbing.HEAD {
		name = r.target
	}
	_, ok := r.hashes[name]
	return ok
}

// add stores a listed reference. Hosts list HEAD first, so target is set before the branches come.
func (r *references) add(hash string, name plumbing.ReferenceName) {
	if name == plumbing.HEAD {
		name = r.target
	}
	if name == "" {
		r.head = plumbing.NewHash(hash)
		return
	}
	r.hashes[name] = plumbing.NewHash(hash)
}

// guess returns the branch that HEAD most likely points to, for hosts that do not say. It picks a branch at the same
// commit, preferring master, and returns "" if there is none.
func (r *references) guess() plumbing.ReferenceName {
	if hash, ok := r.hashes[plumbing.Master]; ok && hash == r.head {
		return plumbing.Master
	}
	for _, name := range slices.Sorted(maps.Keys(r.hashes)) {
		if name.IsBranch() && r.hashes[name] == r.head {
			return name
		}
	}
	return ""
}

// uploader is a connection to git-upload-pack on a host.
type uploader struct {
	// greeting is what the host sends first: its capabilities in version 2 of the protocol, all references in older
	// versions. It is nil if the host is known to speak version 2.
	greeting io.Reader
	ask      func(command []byte) (io.Reader, error) // sends a command of version 2
}

// find looks up one reference. If it does not exist, the result has all branches, so that an error can name them.
func (u uploader) find(wanted plumbing.ReferenceName) (*references, error) {
	refs := &references{v2: u.greeting == nil, hashes: map[plumbing.ReferenceName]plumbing.Hash{}}
	if u.greeting != nil {
		if err := refs.greet(u.greeting, wanted); err != nil || !refs.v2 {
			return refs, err
		}
	}
	for _, prefix := range []string{wanted.String(), "refs/heads/"} {
		answer, err := u.ask(listCommand(prefix))
		if err != nil {
			return nil, err
		}
		if err := refs.list(answer); err != nil {
			return nil, err
		}
		if refs.has(wanted) {
			break
		}
	}
	return refs, nil
}

// listCommand returns the ls-refs command of version 2 for the references that begin with prefix.
func listCommand(prefix string) []byte {
	const delimiter, end = "0001", "0000"
	arguments := packet("symrefs\n") + packet("ref-prefix "+prefix+"\n")
	return []byte(packet("command=ls-refs\n") + delimiter + arguments + end)
}

// packet encodes a line as a Git pkt-line, prefixed with its length in hexadecimal.
func packet(line string) string { return fmt.Sprintf("%04x%s", len(line)+4, line) }

// list reads the answer to ls-refs.
func (r *references) list(answer io.Reader) error {
	lines := pktline.NewScanner(answer)
	for lines.Scan() {
		line := strings.TrimSpace(string(lines.Bytes()))
		if line == "" {
			return nil
		}
		fields := strings.Split(line, " ")
		if len(fields) < 2 {
			return fmt.Errorf("%q is no reference", line)
		}
		for _, attribute := range fields[2:] {
			if target, ok := strings.CutPrefix(attribute, "symref-target:"); ok && fields[1] == plumbing.HEAD.String() {
				r.target = plumbing.ReferenceName(target)
			}
		}
		r.add(fields[0], plumbing.ReferenceName(fields[1]))
	}
	return errors.Join(lines.Err(), errors.New("the list of references has no end"))
}

// greet reads a host's greeting. In older protocol versions the greeting lists all references, so greet stops at
// wanted: the list also holds every pull request, perhaps 20 000 of them.
func (r *references) greet(greeting io.Reader, wanted plumbing.ReferenceName) error {
	lines := pktline.NewScanner(greeting)
	for lines.Scan() {
		line := strings.TrimSpace(string(lines.Bytes()))
		switch {
		case strings.HasPrefix(line, "# service="):
			lines.Scan() // an empty line that only ends this part
		case line == "":
			return nil
		case line == "version 2":
			r.v2 = true
		case r.v2:
			if err := checkObjectFormat(line); err != nil {
				return err
			}
		default:
			if err := r.advertised(line); err != nil || r.has(wanted) {
				return err
			}
		}
	}
	return errors.Join(lines.Err(), errors.New("the host ended before it had greeted"))
}

// advertised parses one line of the reference list in older protocol versions. The first line also has the host's
// capabilities, after a zero byte.
func (r *references) advertised(line string) error {
	line, capabilities, _ := strings.Cut(line, "\x00")
	for _, capability := range strings.Fields(capabilities) {
		if err := checkObjectFormat(capability); err != nil {
			return err
		}
		if target, ok := strings.CutPrefix(capability, "symref=HEAD:"); ok {
			r.target = plumbing.ReferenceName(target)
		}
	}
	hash, name, ok := strings.Cut(line, " ")
	if !ok {
		return fmt.Errorf("%q is no reference", line)
	}
	if name != "capabilities^{}" { // sent by a repository without references
		r.add(hash, plumbing.ReferenceName(name))
	}
	return nil
}

// formatError means that go-git cannot read the repository's object format.
type formatError struct{ format string }

func (e *formatError) Error() string {
	return fmt.Sprintf("the repository's object format is %s: Mainstay reads SHA-1 repositories only", e.format)
}

// checkObjectFormat returns a formatError if a host's capability names an object format other than SHA-1.
func checkObjectFormat(capability string) error {
	if format, ok := strings.CutPrefix(capability, "object-format="); ok && !strings.EqualFold(format, "sha1") {
		return &formatError{format}
	}
	return nil
}
