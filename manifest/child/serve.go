package child

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
)

// Job is the work of a child process. It reads what the parent sends, and writes what the parent receives.
type Job func(from *json.Decoder, to *json.Encoder) error

// Serve runs one of the jobs and exits if this process was started by Start. Otherwise it returns immediately.
func Serve(jobs map[string]Job) {
	if len(os.Args) != 2 {
		return
	}
	name, isChild := strings.CutPrefix(os.Args[1], flag)
	if !isChild || jobs[name] == nil {
		return
	}
	if run(jobs[name], json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)) != nil {
		os.Exit(1)
	}
	os.Exit(0)
}

// run applies the limits, reports to the parent whether that succeeded, and runs the job.
func run(job Job, from *json.Decoder, to *json.Encoder) error {
	var limits Limits
	if err := from.Decode(&limits); err != nil {
		return err
	}
	if err := limits.apply(); err != nil {
		return to.Encode("limit the process: " + err.Error())
	}
	if err := to.Encode(""); err != nil {
		return err
	}
	return job(from, to)
}

// Respond is the loop of a Job with one response to each request. It ends with its input.
func Respond[Request, Response any](from *json.Decoder, to *json.Encoder, respond func(Request) Response) error {
	for from.More() {
		var request Request
		if err := from.Decode(&request); err != nil {
			return fmt.Errorf("read the request: %w", err)
		}
		if err := to.Encode(respond(request)); err != nil {
			return fmt.Errorf("send the response: %w", err)
		}
	}
	return nil
}
