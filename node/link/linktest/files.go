package linktest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
)

const filesWait = 30 * time.Second // the same as in a real agent

// ConfigMap holds the fields of a ConfigMap that an Agent decodes.
type ConfigMap struct {
	Namespace       string            `json:"namespace"`
	Name            string            `json:"name"`
	ResourceVersion string            `json:"resourceVersion"`
	Labels          map[string]string `json:"labels"`
}

// mounted holds the fields of a link.FilesResponse that an Agent decodes.
type mounted struct {
	store     string
	version   uint64
	pods      []types.UID
	configMap ConfigMap // the first one
}

// readMounted reads an answer up to the metadata of its first ConfigMap. A real agent decodes everything, but on a
// machine of its own.
func readMounted(body io.Reader) (m mounted, err error) {
	answer := json.NewDecoder(body)
	var other json.RawMessage
	for err == nil {
		var token json.Token
		if token, err = answer.Token(); err != nil {
			break
		}
		switch token {
		case "store":
			err = answer.Decode(&m.store)
		case "version":
			err = answer.Decode(&m.version)
		case "pods":
			err = answer.Decode(&m.pods)
		case "metadata":
			return m, answer.Decode(&m.configMap)
		case "configMaps", json.Delim('{'), json.Delim('['):
		case json.Delim('}'):
			return m, nil
		default:
			err = answer.Decode(&other)
		}
	}
	return m, fmt.Errorf("read answer of %s: %w", link.PathFiles, err)
}

// pollFiles follows the ConfigMaps that the node's Pods mount, once there is such a Pod.
func (a *Agent) pollFiles(ctx context.Context) {
	select {
	case <-a.mounts:
	case <-ctx.Done():
	}
	req := link.FilesRequest{Node: a.Name, Have: map[string]string{}}
	for wait := link.FirstWait(filesWait); ctx.Err() == nil; wait.Duration = filesWait {
		req.Wait = metav1.Duration{Duration: wait.Duration}
		got, err := a.files(ctx, req)
		if err != nil {
			a.pause(ctx, err)
			continue
		}
		req.Store, req.After, req.Pods = got.store, got.version, got.pods
		if cm := got.configMap; cm.Name != "" {
			req.Have["ConfigMap/"+cm.Namespace+"/"+cm.Name] = cm.ResourceVersion
			if a.Mounted != nil {
				a.Mounted(cm, len(got.pods))
			}
		}
	}
}

func (a *Agent) files(ctx context.Context, req link.FilesRequest) (mounted, error) {
	body, err := a.call(ctx, link.PathFiles, req)
	if err != nil {
		return mounted{}, err
	}
	defer body.Close()
	got, err := readMounted(body)
	if err == nil {
		_, err = io.Copy(io.Discard, body)
	}
	return got, err
}

// startFiles lets pollFiles begin.
func (a *Agent) startFiles() { a.begin.Do(func() { close(a.mounts) }) }
