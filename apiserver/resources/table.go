package resources

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// tableBatchSize is how many rows are encoded at a time. Their JSON is larger than the server's buffers, so each batch
// is sent while the next is encoded.
const tableBatchSize = 128

// table has the same JSON as a metav1.Table. That type wraps the object of a row in a RawExtension, whose JSON the
// encoder parses again. Encoding then takes more than twice as long.
type table struct {
	*metav1.Table
	Rows []tableRow `json:"rows"`
}

type tableRow struct {
	metav1.TableRow
	Object object.Object `json:"object"`
}

// table returns a Table of visible objects.
func (e encoder) table(objs []object.Object, meta metav1.ListMeta) table {
	printed := e.tableOf(e.kind, objs)
	printed.TypeMeta = metav1.TypeMeta{Kind: "Table", APIVersion: metaGroup + "/v1"}
	printed.ListMeta = meta
	rows := make([]tableRow, len(printed.Rows))
	for i := range rows {
		rows[i] = tableRow{TableRow: printed.Rows[i], Object: e.includedPart(objs[i])}
	}
	return table{Table: printed, Rows: rows}
}

// includedPart returns what the row of an object contains besides its cells, or nil.
func (e encoder) includedPart(obj object.Object) object.Object {
	switch e.include {
	case metav1.IncludeObject:
		return obj
	case metav1.IncludeNone:
		return nil
	}
	return metadataOf(obj)
}

// writeTable streams a Table of visible objects.
func (e encoder) writeTable(w http.ResponseWriter, objs iter.Seq[object.Object], meta metav1.ListMeta) error {
	empty, err := json.Marshal(e.table(nil, meta))
	if err != nil {
		return fmt.Errorf("encode table: %w", err)
	}
	const end = "]}" // the rows are the last field
	respond.SetJSONHeaders(w)
	if _, err := w.Write(bytes.TrimSuffix(empty, []byte(end))); err != nil {
		return err
	}
	separator := byte(' ')
	for batch := range batches(objs) {
		rows, err := json.Marshal(e.table(batch, meta).Rows)
		if err != nil {
			return fmt.Errorf("encode table: %w", err)
		}
		rows[0], separator = separator, ',' // replaces the opening bracket
		if _, err := w.Write(rows[:len(rows)-1]); err != nil {
			return err
		}
	}
	_, err = w.Write([]byte(end + "\n"))
	return err
}

// batches yields the objects tableBatchSize at a time. It reuses the slice.
func batches(objs iter.Seq[object.Object]) iter.Seq[[]object.Object] {
	return func(yield func([]object.Object) bool) {
		var batch []object.Object
		for obj := range objs {
			batch = append(batch, obj)
			if len(batch) < tableBatchSize {
				continue
			}
			if !yield(batch) {
				return
			}
			batch = batch[:0]
		}
		if len(batch) > 0 {
			yield(batch)
		}
	}
}
