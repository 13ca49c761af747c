package child

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// niceness gives other processes on the machine priority over a child.
const niceness = 10

// Job is the work of a child process. It reads what the parent sends, and writes what the parent receives.
type Job func(from *json.Decoder, to *json.Encoder) error

// Serve returns at once unless Start has started this process. In that case, it runs one of the jobs and exits.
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

// run applies the limits, tells the parent whether that has worked, and runs the job.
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

func (l Limits) apply() error {
	// These two calls only benefit other processes, and some containers forbid them, so errors are ignored.
	_ = unix.Setpriority(unix.PRIO_PGRP, 0, niceness) // PRIO_PROCESS would affect only one thread
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0)
	mapped, err := addressSpace()
	if err != nil {
		return err
	}
	var start unix.Rusage // the program's own start does not count as work
	if err := unix.Getrusage(unix.RUSAGE_SELF, &start); err != nil {
		return err
	}
	cpu := l.Time + time.Duration(start.Utime.Nano()+start.Stime.Nano())
	// RLIMIT_DATA lets one allocation of any size pass, because Go reserves the addresses first. RLIMIT_AS stops that.
	// It is higher, since it also counts addresses that are never used.
	return errors.Join(
		lower(unix.RLIMIT_DATA, l.Memory),
		lower(unix.RLIMIT_AS, mapped+l.Memory+l.Memory/2),
		lower(unix.RLIMIT_CPU, uint64(cpu.Round(time.Second)/time.Second)),
	)
}

// addressSpace returns how many bytes this process has mapped or reserved.
func addressSpace() (uint64, error) {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0, err
	}
	var pages uint64
	_, err = fmt.Sscan(string(text), &pages)
	return pages * uint64(os.Getpagesize()), err
}

// lower sets a resource limit, unless a stricter one is in force.
func lower(resource int, limit uint64) error {
	var old unix.Rlimit
	if err := unix.Getrlimit(resource, &old); err != nil {
		return err
	}
	limit = min(limit, old.Cur)
	return unix.Setrlimit(resource, &unix.Rlimit{Cur: limit, Max: limit})
}
