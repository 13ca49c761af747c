package resources

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// format is how objects are encoded. All formats are JSON; clients that prefer protobuf accept it, too.
type format int

const (
	asObject   format = iota
	asTable           // rows of cells, as kubectl prints them
	asMetadata        // PartialObjectMetadata
)

const metaGroup = "meta.k8s.io"

// negotiate returns the format of the first alternative that is JSON. If there is none, the client gets plain JSON
// anyway.
func negotiate(accept string) format {
	for _, c := range request.ParseAccept(accept) {
		if !c.IsJSON() {
			continue
		}
		as, hasAs := c.Params["as"]
		switch {
		case !hasAs:
			return asObject
		case c.Params["g"] != metaGroup || c.Params["v"] != "v1":
		case as == "Table":
			return asTable
		case strings.HasPrefix(as, "PartialObjectMetadata"):
			return asMetadata
		}
	}
	return asObject
}

// CheckTableAcceptable returns an error if a request accepts nothing but a Table, but the endpoint cannot serve one.
func CheckTableAcceptable(r *http.Request) error {
	accept := r.Header.Get("Accept")
	for _, c := range request.ParseAccept(accept) {
		if c.Params["as"] != "Table" {
			return nil
		}
	}
	info, isResource := request.ParsePath(r.URL.Path)
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	if isResource && isRead && info.Subresource != "log" && negotiate(accept) == asTable {
		return nil
	}
	const message = "a Table is available only for get, list and watch, as meta.k8s.io/v1 JSON: accept application/json"
	return respond.Error(http.StatusNotAcceptable, metav1.StatusReasonNotAcceptable, message)
}

// encoder encodes objects of one kind in one format.
type encoder struct {
	kind    object.Kind
	format  format
	include metav1.IncludeObjectPolicy // how much of the object a row of a Table contains
	tableOf tableFunc
}

// encodeObject encodes one visible object.
func (e encoder) encodeObject(obj object.Object) ([]byte, error) {
	switch e.format {
	case asTable:
		return json.Marshal(e.table([]object.Object{obj}, metav1.ListMeta{ResourceVersion: obj.GetResourceVersion()}))
	case asMetadata:
		return json.Marshal(metadataOf(obj))
	}
	return json.Marshal(obj)
}

// bookmark encodes an object that has only a version and annotations.
func (e encoder) bookmark(version string, annotations map[string]string) ([]byte, error) {
	obj := e.kind.New()
	obj.GetObjectKind().SetGroupVersionKind(e.kind.GroupVersionKind)
	obj.SetResourceVersion(version)
	obj.SetAnnotations(annotations)
	if e.format != asTable {
		return e.encodeObject(obj)
	}
	table := e.table(nil, metav1.ListMeta{ResourceVersion: version})
	// client-go's reflectors for Tables look for the annotations in the metadata of a row.
	emptyRow := metav1.TableRow{Cells: make([]any, len(table.ColumnDefinitions))}
	table.Rows = []tableRow{{TableRow: emptyRow, Object: metadataOf(obj)}}
	return json.Marshal(table)
}

func metadataOf(obj object.Object) *metav1.PartialObjectMetadata {
	meta, ok := obj.(metav1.ObjectMetaAccessor).GetObjectMeta().(*metav1.ObjectMeta)
	if !ok {
		panic(fmt.Sprintf("apiserver: %T has no ObjectMeta", obj))
	}
	return &metav1.PartialObjectMetadata{
		TypeMeta:   metav1.TypeMeta{Kind: "PartialObjectMetadata", APIVersion: metaGroup + "/v1"},
		ObjectMeta: *meta,
	}
}
