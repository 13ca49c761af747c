package provider

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// The verbs, one of which is a program's only argument.
const (
	verbCreate = "create"
	verbDelete = "delete"
	verbList   = "list"
)

// listResponse is the output of the verb list.
type listResponse struct {
	Machines []Machine `json:"machines"`
}

// parseList returns the machines in the output of list. It is strict, because the caller deletes the machines that it
// does not need, and the nodes whose machines are missing.
func parseList(output []byte, cluster string) ([]Machine, error) {
	var response listResponse
	if err := json.Unmarshal(output, &response); err != nil {
		return nil, fmt.Errorf(`the output is not of the form {"machines": […]}: %w`, err)
	}
	if response.Machines == nil {
		return nil, errors.New(`the output has no list of machines: print {"machines": []} if there are none`)
	}
	seen := map[string]bool{}
	for i, m := range response.Machines {
		switch {
		case m.Name == "":
			return nil, fmt.Errorf("machines[%d] has no name", i)
		case m.Cluster != cluster:
			return nil, fmt.Errorf("machine %q has the cluster %q: list only those of %q", m.Name, m.Cluster, cluster)
		case m.Pool == "":
			return nil, fmt.Errorf("machine %q has no pool", m.Name)
		case m.Created.IsZero():
			return nil, fmt.Errorf(`machine %q has no time in "created"`, m.Name)
		case seen[m.Name]:
			return nil, fmt.Errorf("machine %q is listed twice", m.Name)
		}
		seen[m.Name] = true
	}
	return response.Machines, nil
}

// Serve is the program's side of the protocol: it passes one call to p. args are the program's arguments, without its
// name.
func Serve(ctx context.Context, p Provider, args []string, stdin io.Reader, stdout io.Writer) error {
	if len(args) != 1 || args[0] != verbCreate && args[0] != verbDelete && args[0] != verbList {
		return errors.New("expected one argument: create, delete or list, with a JSON request on standard input")
	}
	var req CreateRequest // has the fields of the other requests, too
	if err := json.NewDecoder(stdin).Decode(&req); err != nil {
		return fmt.Errorf("read the JSON request from standard input: %w", err)
	}
	switch verb := args[0]; {
	case req.Cluster == "":
		return errors.New("the request has no cluster")
	case verb == verbList:
		return serveList(ctx, p, ListRequest{Cluster: req.Cluster}, stdout)
	case req.Name == "":
		return errors.New("the request has no name")
	case verb == verbDelete:
		return p.Delete(ctx, DeleteRequest{Cluster: req.Cluster, Name: req.Name})
	case req.Pool == "" || len(req.Servers) == 0 || req.Token == "":
		return errors.New("the request needs a pool, servers and a token")
	}
	return p.Create(ctx, req)
}

func serveList(ctx context.Context, p Provider, req ListRequest, stdout io.Writer) error {
	machines, err := p.List(ctx, req)
	if err != nil {
		return err
	}
	return json.NewEncoder(stdout).Encode(listResponse{Machines: append([]Machine{}, machines...)})
}
