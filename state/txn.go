package state

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilrand "k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// maxUpdateAttempts limits how often Update runs its function. After this many conflicts in a row, two
// writers are working against each other, and the caller should know.
const maxUpdateAttempts = 8

// maxObject is the size limit of an encoded object: 4.5 MiB. A repository may declare objects of 3 MiB, and their
// Sources hold them in base64. Servers of every version can read up to 6 MiB.
const maxObject = 9 << 19

// Txn collects the writes of one transaction. Reads from it see these writes. Only one goroutine may use it, and only
// until the function passed to Update returns. If a method fails, Update returns the first error. After you pass an
// object to a method, do not change anything that its fields point to: later reads of this transaction share it.
type Txn struct {
	base   *Snapshot
	tables []*table // a fork of each base table that was listed after a write; others are nil
	// pending holds, by table, the written rows that are not in tables yet. A row without an object is a deletion. Most
	// transactions never list what they have written. They fork no table and update no index.
	pending map[int]map[Key]row
	ops     []op
	now     time.Time
	err     error
}

func (tx *Txn) getSchema() *Schema { return tx.base.schema }

func (tx *Txn) get(i int, k Key) (row, bool) {
	if r, written := tx.pending[i][k]; written {
		return r, r.obj != nil
	}
	return tx.flushedTable(i).get(k)
}

func (tx *Txn) table(i int) *table {
	if len(tx.pending[i]) > 0 {
		tx.flush(i)
	}
	return tx.flushedTable(i)
}

// flushedTable returns table i without the pending rows.
func (tx *Txn) flushedTable(i int) *table {
	if tx.tables != nil && tx.tables[i] != nil {
		return tx.tables[i]
	}
	return tx.base.tables[i]
}

// flush moves the pending rows of table i into a fork of that table.
func (tx *Txn) flush(i int) {
	if tx.tables == nil {
		tx.tables = make([]*table, len(tx.base.tables))
	}
	if tx.tables[i] == nil {
		tx.tables[i] = tx.base.tables[i].fork()
	}
	for key, r := range tx.pending[i] {
		if r.obj == nil {
			tx.tables[i].remove(key)
		} else {
			tx.tables[i].put(r)
		}
	}
	delete(tx.pending, i)
}

// put makes r visible to later reads of this transaction.
func (tx *Txn) put(i int, r row) {
	if tx.pending == nil {
		tx.pending = map[int]map[Key]row{}
	}
	if tx.pending[i] == nil {
		tx.pending[i] = map[Key]row{}
	}
	tx.pending[i][r.key] = r
}

// Update runs fn on the newest snapshot and commits all writes of fn or none. It returns once the writes are applied on
// this server. The result is a version at which they are visible. On ErrConflict it runs fn again on a newer snapshot,
// up to 8 times in total, so fn must have no side effects.
func (s *Store) Update(ctx context.Context, fn func(*Txn) error) (Version, error) {
	var err error
	for range maxUpdateAttempts {
		tx := &Txn{base: s.View(), now: s.clock()}
		if err := fn(tx); err != nil {
			return 0, err
		}
		if tx.err != nil {
			err = tx.err
		} else if len(tx.ops) == 0 {
			return tx.base.Version, nil
		} else if err = s.submit(ctx, encodeTxn(tx.ops)); err == nil {
			return s.View().Version, nil
		}
		if !errors.Is(err, ErrConflict) {
			return 0, err
		}
	}
	return 0, fmt.Errorf("gave up after %d attempts: %w", maxUpdateAttempts, err)
}

// Mutate is Update for a function that cannot fail.
func (s *Store) Mutate(ctx context.Context, fn func(*Txn)) error {
	_, err := s.Update(ctx, func(tx *Txn) error {
		fn(tx)
		return nil
	})
	return err
}

// Edit updates the object at key with a copy that change has modified. It reports false if there is no such object.
func Edit[T object.Object](tx *Txn, key Key, change func(T)) (found bool) {
	stored, found := Get[T](tx, key)
	if found {
		changed := stored.DeepCopyObject().(T)
		change(changed)
		tx.Update(changed)
	}
	return found
}

// Put is like Edit, but if there is no such object, it passes an empty one to change, and creates that.
func Put[T object.Object](tx *Txn, key Key, change func(T)) {
	if Edit(tx, key, change) {
		return
	}
	created := tx.base.schema.specs[tableOf[T](tx.base.schema)].kind.New().(T)
	created.SetNamespace(key.Namespace)
	created.SetName(key.Name)
	change(created)
	tx.Create(created)
}

// Writes returns the number of operations so far, not counting calls to Require.
func (tx *Txn) Writes() int {
	n := 0
	for _, o := range tx.ops {
		if o.verb != verbRequire {
			n++
		}
	}
	return n
}

// maxNameAttempts is how many random names are tried until one is free, as in Kubernetes (KEP-4420). A suffix of five
// characters allows 14 million names, so among thousands of objects a few names collide.
const maxNameAttempts = 8

func (tx *Txn) generateName(table int, o object.Object) {
	for range maxNameAttempts {
		o.SetName(o.GetGenerateName() + utilrand.String(5))
		if _, taken := tx.get(table, KeyOf(o)); !taken {
			return
		}
	}
}

// Create writes a new object, whose key must be free. It sets the uid, creationTimestamp and generation of o if they
// are empty, and generates a name if o has only a generateName.
func (tx *Txn) Create(o object.Object) {
	i := tx.base.schema.tableOfObject(o)
	if o.GetName() == "" && o.GetGenerateName() != "" {
		tx.generateName(i, o)
	}
	if o.GetUID() == "" {
		o.SetUID(uuid.NewUUID())
	}
	if created := o.GetCreationTimestamp(); created.IsZero() {
		o.SetCreationTimestamp(metav1.NewTime(tx.now.Truncate(time.Second)))
	}
	if tx.base.schema.specs[i].spec.exists() && o.GetGeneration() == 0 {
		o.SetGeneration(1)
	}
	o.SetResourceVersion("")
	if _, exists := tx.get(i, KeyOf(o)); exists {
		tx.failWithConflict(i, KeyOf(o), "already exists")
		return
	}
	tx.recordWrite(i, op{verb: verbCreate, uid: string(o.GetUID())}, object.ShallowCopy(o), row{})
}

// Update writes the metadata and spec of an existing object and keeps its status. The stored object must still have o's
// resourceVersion. If nothing has changed, Update writes nothing. If the spec has changed, the generation is
// incremented, unless the change only binds a Pod to a node. The generation is also incremented when the object begins
// to terminate.
func (tx *Txn) Update(o object.Object) {
	i := tx.base.schema.tableOfObject(o)
	spec := tx.base.schema.specs[i]
	before, ok := tx.currentRow(i, o)
	if !ok {
		return
	}
	after := object.ShallowCopy(o)
	after.SetUID(before.obj.GetUID())
	after.SetCreationTimestamp(before.obj.GetCreationTimestamp())
	after.SetResourceVersion("")
	after.SetGeneration(before.obj.GetGeneration())
	unbound := object.WithoutBinding(before.obj, after)
	compared := after
	if unbound != nil && tx.base.schema.clusterLevel(tx) >= object.BindingLevel {
		compared = unbound
	}
	changed := spec.spec.exists() && !spec.spec.equal(before.obj, compared)
	terminates := before.obj.GetDeletionTimestamp() == nil && after.GetDeletionTimestamp() != nil
	if changed || spec.spec.exists() && terminates {
		after.SetGeneration(before.obj.GetGeneration() + 1)
	}
	spec.status.clear(after)
	if changed || unbound != nil || !tx.equalIgnoringStatus(spec, before.obj, after) {
		tx.recordWrite(i, op{verb: verbUpdate, version: before.version}, after, before)
	}
}

// SetStatus replaces the status of the object that has o's key and uid, whatever its resourceVersion. If the status is
// equal, it writes nothing.
func (tx *Txn) SetStatus(o object.Object) {
	i := tx.base.schema.tableOfObject(o)
	before, ok := tx.get(i, KeyOf(o))
	if !ok || before.obj.GetUID() != o.GetUID() {
		tx.failWithConflict(i, KeyOf(o), "does not exist or was replaced by another object with the same name")
		return
	}
	spec := tx.base.schema.specs[i]
	if spec.status.equal(before.obj, o) {
		return
	}
	status := spec.kind.New()
	status.SetName(o.GetName())
	status.SetNamespace(o.GetNamespace())
	spec.status.copy(status, o)
	tx.recordWrite(i, op{verb: verbSetStatus, uid: string(o.GetUID())}, status, before)
}

// Delete removes an object. The stored object must still have o's resourceVersion.
func (tx *Txn) Delete(o object.Object) {
	i := tx.base.schema.tableOfObject(o)
	before, ok := tx.currentRow(i, o)
	if !ok {
		return
	}
	tx.put(i, row{key: before.key})
	tx.appendOp(i, op{verb: verbDelete, key: before.key, version: before.version})
}

// Require makes the transaction fail if o has changed since this snapshot. It writes nothing. Use it for objects that
// the transaction's decision depends on but that it does not write, to avoid write skew.
func (tx *Txn) Require(o object.Object) {
	i := tx.base.schema.tableOfObject(o)
	if before, ok := tx.currentRow(i, o); ok {
		tx.appendOp(i, op{verb: verbRequire, key: before.key, version: before.version})
	}
}

// currentRow returns the stored object with o's key. It fails the transaction if the object does not exist or has a
// different resourceVersion.
func (tx *Txn) currentRow(i int, o object.Object) (row, bool) {
	before, ok := tx.get(i, KeyOf(o))
	if !ok {
		tx.failWithConflict(i, KeyOf(o), "does not exist")
		return row{}, false
	}
	if want := formatVersion(before.version); o.GetResourceVersion() != want {
		tx.failWithConflict(i, before.key, fmt.Sprintf("is at version %s, not %q", want, o.GetResourceVersion()))
		return row{}, false
	}
	return before, true
}

// equalIgnoringStatus reports whether two objects are equal in all but status and resourceVersion. It compares their
// encodings, which are deterministic for protobuf and for the JSON of our own kinds.
func (tx *Txn) equalIgnoringStatus(spec *tableSpec, before, after object.Object) bool {
	stripped := object.ShallowCopy(before)
	stripped.SetResourceVersion("")
	spec.status.clear(stripped)
	stripped.GetObjectKind().SetGroupVersionKind(after.GetObjectKind().GroupVersionKind())
	a, errA := marshal(stripped)
	b, errB := marshal(after)
	return errA == nil && errB == nil && bytes.Equal(a, b)
}

// recordWrite adds an operation with o as its payload and makes o visible to later reads of this transaction. o must
// belong to the transaction. before is the row that o replaces, or zero.
func (tx *Txn) recordWrite(i int, operation op, o object.Object, before row) {
	spec := tx.base.schema.specs[i]
	if err := tx.checkLevel(spec.kind, o); err != nil {
		tx.fail(err)
		return
	}
	payload, err := marshal(o)
	if err == nil && len(payload) > maxObject {
		err = fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, len(payload), maxObject)
	}
	if err != nil {
		tx.fail(fmt.Errorf("encode %s %s: %w", spec.kind.Kind, KeyOf(o), err))
		return
	}
	operation.key, operation.payload = KeyOf(o), payload
	if before.obj != nil {
		spec.merge(operation.verb, before.obj, o)
	}
	o.SetResourceVersion(formatVersion(before.version))
	tx.put(i, row{operation.key, before.version, o})
	tx.appendOp(i, operation)
}

func (tx *Txn) appendOp(i int, o op) {
	o.kind = tx.base.schema.specs[i].name
	tx.ops = append(tx.ops, o)
}

func (tx *Txn) failWithConflict(i int, k Key, reason string) {
	tx.fail(&ConflictError{Kind: tx.base.schema.specs[i].kind.Kind, Key: k, Reason: reason})
}

func (tx *Txn) fail(err error) {
	if tx.err == nil {
		tx.err = err
	}
}

// formatVersion returns v as a resourceVersion. It is "" for an object that this transaction has created.
func formatVersion(v Version) string {
	if v == 0 {
		return ""
	}
	return strconv.FormatUint(uint64(v), 10)
}
