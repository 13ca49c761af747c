package sealed

import (
	"cmp"
	"context"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

const (
	// MaxAttempts limits the number of values times the number of keys. A value does not name its key, so each key may
	// have to be tried, for some milliseconds.
	MaxAttempts = 100_000
	// MaxKeys is enough for a new key every 30 days for 40 years.
	MaxKeys = 500
	// maxFailures is how many Secrets may fail before Open gives up. A failure is slow, because it tries every key.
	maxFailures = 10
)

// Opener opens SealedSecrets. It keeps the results of its last call, so that the next one decrypts only what has
// changed. The zero value is ready to use. It is safe for concurrent use.
type Opener struct {
	last     atomic.Pointer[results]
	attempts atomic.Int64
}

// Attempts returns the number of decryption attempts so far.
func (o *Opener) Attempts() int64 { return o.attempts.Load() }

type keyID [sha256.Size]byte

// results is not modified once the Opener has it.
type results struct {
	keys    map[keyID]*rsa.PrivateKey
	opened  map[string]opened // by placeholder
	outputs map[string][]byte // of templates, by placeholder
}

type opened struct {
	plain []byte
	key   keyID
}

// Problem is a SealedSecret that cannot be opened. Its message repeats no secret value.
type Problem struct {
	Index   int // of the Secret
	Pos     yamltree.Position
	Message string
}

// KeyError means that a key is not usable.
type KeyError struct{ Index int }

func (*KeyError) Error() string {
	return fmt.Sprintf("is not an RSA private key of %d to %d bits: export it again", minKeyBits, maxKeyBits)
}

// Open returns the values for the placeholders of all secrets, or else some of the failures. The keys are in PEM. The
// error is a *KeyError, or means that the work could not be done.
func (o *Opener) Open(
	ctx context.Context, secrets []*Secret, keys [][]byte, render gotemplate.Func,
) (encrypted.Plaintexts, []Problem, error) {
	previous := cmp.Or(o.last.Load(), &results{})
	r := run{Opener: o, secrets: secrets, render: render}
	if err := r.parseKeys(keys, previous); err != nil {
		return nil, nil, err
	}
	r.reuse(previous)
	defer o.last.Store(&r.results)
	failures := r.decryptAll(ctx)
	if len(failures) > 0 || ctx.Err() != nil {
		return nil, failures, context.Cause(ctx)
	}
	if failures, err := r.renderAll(ctx, r.unrendered()); len(failures) > 0 || err != nil {
		return nil, failures, err
	}
	values := make(encrypted.Plaintexts, len(r.opened)+len(r.outputs))
	for placeholder, value := range r.opened {
		values[placeholder] = base64.StdEncoding.EncodeToString(value.plain)
	}
	for placeholder, output := range r.outputs {
		values[placeholder] = base64.StdEncoding.EncodeToString(output)
	}
	return values, nil, nil
}

// run is one call of Open.
type run struct {
	*Opener
	results
	secrets []*Secret
	render  gotemplate.Func
	order   []keyID // in which to try the keys
}

func (r *run) parseKeys(keys [][]byte, previous *results) error {
	r.keys = make(map[keyID]*rsa.PrivateKey, len(keys))
	for i, text := range keys {
		id := keyID(sha256.Sum256(text))
		key := previous.keys[id]
		if key == nil {
			key = parseKey(text)
		}
		if key == nil {
			return &KeyError{Index: i}
		}
		r.keys[id] = key
		r.order = append(r.order, id)
	}
	return nil
}

// reuse copies the results that are still needed.
func (r *run) reuse(previous *results) {
	r.opened, r.outputs = map[string]opened{}, map[string][]byte{}
	for _, s := range r.secrets {
		for placeholder := range s.Placeholders {
			if value, ok := previous.opened[placeholder]; ok {
				r.opened[placeholder] = value
			} else if output, ok := previous.outputs[placeholder]; ok {
				r.outputs[placeholder] = output
			}
		}
	}
}

// isOpen reports whether a value was opened with a key that is still declared. Otherwise a commit that removes the key
// would be accepted, and fail after the next restart.
func (r *run) isOpen(e entry) bool {
	value, ok := r.opened[e.placeholder]
	return ok && r.keys[value.key] != nil
}

// decryptAll fills in r.opened. It works in rounds, so that its failures do not depend on timing.
func (r *run) decryptAll(ctx context.Context) (failures []Problem) {
	var todo []int
	for i, s := range r.secrets {
		if slices.ContainsFunc(s.values, func(e entry) bool { return !r.isOpen(e) }) {
			todo = append(todo, i)
		}
	}
	for round := range slices.Chunk(todo, maxFailures) {
		values := make([][]opened, len(round))
		var group errgroup.Group
		group.SetLimit(runtime.GOMAXPROCS(0))
		for i, index := range round {
			group.Go(func() error {
				values[i] = r.decryptSecret(ctx, r.secrets[index])
				return nil
			})
		}
		_ = group.Wait() // the goroutines never fail
		for i, index := range round {
			s := r.secrets[index]
			for j, value := range values[i] {
				r.opened[s.values[j].placeholder] = value
				moveToFront(r.order, value.key)
			}
			if done := len(values[i]); done < len(s.values) {
				failures = append(failures, Problem{index, s.values[done].pos, s.whyNotOpened()})
			}
		}
		if len(failures) >= maxFailures {
			break
		}
	}
	return failures
}

// decryptSecret returns the values of s, up to the first that no key opens.
func (r *run) decryptSecret(ctx context.Context, s *Secret) (values []opened) {
	order := slices.Clone(r.order)
	for _, e := range s.values {
		value := r.opened[e.placeholder]
		opens := func(id keyID) (ok bool) {
			if ctx.Err() == nil {
				r.attempts.Add(1)
				value.key = id
				value.plain, ok = decrypt(r.keys[id], e.content, s.scope)
			}
			return ok
		}
		if !r.isOpen(e) && !slices.ContainsFunc(order, opens) {
			break
		}
		moveToFront(order, value.key) // the next value was probably sealed at the same time
		values = append(values, value)
	}
	return values
}

func moveToFront(order []keyID, id keyID) {
	copy(order[1:], order[:slices.Index(order, id)])
	order[0] = id
}

func (s *Secret) whyNotOpened() string {
	const text = "has a value that none of the declared keys decrypts"
	const remedy = "export all of the controller's keys again"
	switch {
	case s.scope == "":
		return text + " in the cluster-wide scope: " + remedy
	case strings.Contains(s.scope, "/"):
		return text + " for the name " + display.Shorten(s.scope) +
			": restore the namespace and name that it was sealed for, or " + remedy
	}
	return text + " for the namespace " + display.Shorten(s.scope) +
		": restore the namespace that it was sealed for, or " + remedy
}

// job is one template of a Secret.
type job struct {
	entry
	secret int
}

func (r *run) unrendered() (jobs []job) {
	for i, s := range r.secrets {
		for _, e := range s.templates {
			if _, ok := r.outputs[e.placeholder]; !ok {
				jobs = append(jobs, job{e, i})
			}
		}
	}
	return jobs
}

// renderAll fills in r.outputs with one child process, or returns the first template that fails.
func (r *run) renderAll(ctx context.Context, jobs []job) ([]Problem, error) {
	if len(jobs) == 0 {
		return nil, nil
	}
	outputs, err := r.render(ctx, r.requests(jobs))
	if fault, ok := errors.AsType[*gotemplate.Error](err); ok {
		i := slices.IndexFunc(jobs, func(j job) bool { return j.placeholder == fault.Name })
		return jobs[i].fail("has a template that fails: %s", fault.Message), nil
	}
	if errors.Is(err, child.ErrLimitExceeded) {
		return jobs[0].fail("this template, or a later one, takes too much time or memory: simplify it"), nil
	}
	if err != nil {
		return nil, err
	}
	size := 0 // includes what is reused, because all templates are rendered together after a restart
	for _, output := range r.outputs {
		size += len(output)
	}
	for i, j := range jobs {
		size += len(outputs[i])
		if size > gotemplate.MaxOutput {
			return j.fail("the output of all templates exceeds %d bytes", gotemplate.MaxOutput), nil
		}
		r.outputs[j.placeholder] = outputs[i]
	}
	return nil, nil
}

func (j job) fail(format string, args ...any) []Problem {
	return []Problem{{j.secret, j.pos, fmt.Sprintf(format, args...)}}
}

// requests returns a request for each Secret. A template sees the values, and the other templates as they are written.
func (r *run) requests(jobs []job) (requests []gotemplate.Request) {
	for i, j := range jobs {
		if i == 0 || j.secret != jobs[i-1].secret {
			values := map[string][]byte{}
			for _, e := range r.secrets[j.secret].texts {
				values[e.key] = e.content
			}
			for _, e := range r.secrets[j.secret].values {
				values[e.key] = r.opened[e.placeholder].plain
			}
			requests = append(requests, gotemplate.Request{Values: values})
		}
		last := &requests[len(requests)-1]
		last.Templates = append(last.Templates, gotemplate.Template{Name: j.placeholder, Text: string(j.content)})
	}
	return requests
}
