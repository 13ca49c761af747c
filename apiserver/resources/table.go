package resources

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// tableBatchSize is how many rows are encoded at a time. Their JSON is larger than the server's buffers, so each batch
// is sent while the next is encoded.
const tableBatchSize = 128

// writeTable streams a Table of visible objects.
func (e encoder) writeTable(w http.ResponseWriter, objs []object.Object, meta metav1.ListMeta) error {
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
	for batch := range slices.Chunk(objs, tableBatchSize) {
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
