package agenttest

import (
	"context"
	"encoding/json"
	"io"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

const filesWait = 30 * time.Second // the same as in a real agent

// ConfigMap holds the fields of a ConfigMap that an Agent decodes.
type ConfigMap struct {
	Namespace       string            `json:"namespace"`
	Name            string            `json:"name"`
	ResourceVersion string            `json:"resourceVersion"`
	Labels          map[string]string `json:"labels"`
}

// filesSummary holds the fields of a nodeproto.FilesResponse that an Agent decodes.
type filesSummary struct {
	store     string
	version   uint64
	pods      []types.UID
	configMap ConfigMap // the first ConfigMap in the response
}

// read reads a response up to the metadata of its first ConfigMap. It skips the rest to save CPU time:
// unlike a real agent, a simulated one shares its CPU with the server.
func (summary *filesSummary) read(body io.Reader) (err error) {
	decoder := json.NewDecoder(body)
	var skipped json.RawMessage
	for err == nil {
		var token json.Token
		if token, err = decoder.Token(); err != nil {
			break
		}
		switch token {
		case "store":
			err = decoder.Decode(&summary.store)
		case "version":
			err = decoder.Decode(&summary.version)
		case "pods":
			err = decoder.Decode(&summary.pods)
		case "metadata":
			return decoder.Decode(&summary.configMap)
		case "configMaps", json.Delim('{'), json.Delim('['):
		case json.Delim('}'):
			return nil
		default:
			err = decoder.Decode(&skipped)
		}
	}
	return err
}

// pollFiles watches the ConfigMaps that the node's Pods mount. Polling starts once a Pod mounts a ConfigMap.
func (a *Agent) pollFiles(ctx context.Context) {
	select {
	case <-a.mounts:
	case <-ctx.Done():
	}
	req := nodeproto.FilesRequest{Node: a.Name, Have: map[string]string{}}
	for wait := nodeproto.JitteredWait(filesWait); ctx.Err() == nil; wait.Duration = filesWait {
		req.Wait = wait
		var got filesSummary
		if err := a.post(ctx, nodeproto.PathFiles, req, got.read); err != nil {
			a.backOff(ctx, err)
			continue
		}
		req.Store, req.After, req.Pods = got.store, got.version, got.pods
		if cm := got.configMap; cm.Name != "" {
			req.Have["ConfigMap/"+cm.Namespace+"/"+cm.Name] = cm.ResourceVersion
			if a.OnConfigMap != nil {
				a.OnConfigMap(cm, len(got.pods))
			}
		}
	}
}
