// Package iptables reads and edits the host's filter and nat tables, which belong to Docker and to the host's owner. It
// runs the same programs as they do, so it works with either backend. Start at Program.List.
package iptables

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"
)

// Program is the command for one IP family.
type Program string

// The programs.
const (
	IPv4 Program = "iptables"
	IPv6 Program = "ip6tables"
)

const (
	// lockSeconds is how long to wait for the lock of the legacy backend.
	lockSeconds = "5"
	// runTimeout only ends a program that hangs.
	runTimeout = time.Minute
	// These exit codes mean that the program cannot read the table, or that the kernel has none.
	exitUnreadable = 1
	exitNoTable    = 3
)

// List returns the filter table. It is empty on a host where the program is missing or has no such table.
func (p Program) List(ctx context.Context) (Table, error) { return p.list(ctx, "-S") }

// ListNAT is like List for the nat table.
func (p Program) ListNAT(ctx context.Context) (Table, error) { return p.list(ctx, "-t", "nat", "-S") }

func (p Program) list(ctx context.Context, options ...string) (Table, error) {
	out, err := run(ctx, string(p), "", options...)
	exit, hasExited := errors.AsType[*exec.ExitError](err)
	hasNoTable := hasExited && (exit.ExitCode() == exitUnreadable || exit.ExitCode() == exitNoTable)
	if hasNoTable || errors.Is(err, exec.ErrNotFound) {
		return Table{}, nil
	}
	return Parse(out), err
}

// Apply runs commands such as "-A FORWARD -j ACCEPT" on the filter table, in one transaction.
func (p Program) Apply(ctx context.Context, commands []string) error {
	return p.apply(ctx, "filter", commands)
}

// ApplyNAT is like Apply for the nat table.
func (p Program) ApplyNAT(ctx context.Context, commands []string) error {
	return p.apply(ctx, "nat", commands)
}

func (p Program) apply(ctx context.Context, table string, commands []string) error {
	if len(commands) == 0 {
		return nil
	}
	input := "*" + table + "\n" + strings.Join(commands, "\n") + "\nCOMMIT\n"
	_, err := run(ctx, string(p)+"-restore", input, "--noflush")
	return err
}

func run(ctx context.Context, program, input string, options ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, append([]string{"-w", lockSeconds}, options...)...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		command := program + " " + strings.Join(options, " ")
		return "", fmt.Errorf("%s: %w: %s", command, err, strings.TrimSpace(string(exit.Stderr)))
	}
	return string(out), err
}
