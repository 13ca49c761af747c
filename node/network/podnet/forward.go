package podnet

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"
)

const (
	dockerChain = "DOCKER-USER"
	// These programs change the rules for IPv4 and for IPv6.
	iptables  = "iptables"
	ip6tables = "ip6tables"
	// iptablesTimeout is how long to wait for the iptables lock.
	iptablesTimeout = 5 * time.Second
)

// serviceMark matches connections that node/network/proxy has translated for a Service; see DESIGN.md.
const serviceMark = "0x4000/0x4000"

// forwardRules match the traffic to accept: traffic from and to this node's Pods, and Service connections that this
// node forwards from another host to a Pod elsewhere.
func forwardRules(names hostNames) [][]string {
	return [][]string{
		{"-i", names.vethPrefix + "+"},
		{"-o", names.vethPrefix + "+"},
		{"-m", "connmark", "--mark", serviceMark},
	}
}

// relayRules match the traffic between two other nodes that have no direct WireGuard tunnel.
func relayRules(names hostNames) [][]string {
	return [][]string{{"-i", names.wireGuard, "-o", names.wireGuard}}
}

// withComment completes a rule, with a comment that identifies it as the cluster's.
func withComment(rule []string, names hostNames) []string {
	return append(slices.Clone(rule), "-m", "comment", "--comment", ruleComment(names), "-j", "ACCEPT")
}

func ruleComment(names hostNames) string { return "mainstay " + names.gateway }

// ensureForwardRules makes Docker's firewall accept the cluster's traffic. It does nothing if the chain DOCKER-USER
// does not exist, because Docker then drops no forwarded packets. See DESIGN.md.
func ensureForwardRules(ctx context.Context, program string, names hostNames, matches [][]string) error {
	rules, present, err := listDockerChain(ctx, program)
	if err != nil || !present {
		return err
	}
	for _, rule := range matches {
		if containsRule(rules, rule, ruleComment(names)) {
			continue
		}
		args := append([]string{"-I", dockerChain}, withComment(rule, names)...)
		if _, err := runIptables(ctx, program, args...); err != nil {
			return fmt.Errorf("cannot allow forwarding for %s: %w", names.gateway, err)
		}
	}
	return nil
}

// removeForwardRules removes what ensureForwardRules added.
func removeForwardRules(ctx context.Context, program string, names hostNames, matches [][]string) error {
	rules, present, err := listDockerChain(ctx, program)
	if err != nil || !present {
		return err
	}
	for _, rule := range matches {
		if !containsRule(rules, rule, ruleComment(names)) {
			continue
		}
		args := append([]string{"-D", dockerChain}, withComment(rule, names)...)
		if _, err := runIptables(ctx, program, args...); err != nil {
			return fmt.Errorf("remove the rule of %s in %s: %w", names.gateway, dockerChain, err)
		}
	}
	return nil
}

// listDockerChain returns the chain's rules as `iptables -S` prints them. present is false if there is no such chain.
func listDockerChain(ctx context.Context, program string) (rules string, present bool, err error) {
	if _, err := exec.LookPath(program); err != nil {
		return "", false, nil // without iptables, Docker cannot have set FORWARD to DROP
	}
	rules, err = runIptables(ctx, program, "-S", dockerChain)
	if exitErr := new(exec.ExitError); errors.As(err, &exitErr) && exitErr.ExitCode() == 1 {
		return "", false, nil
	}
	return rules, err == nil, err
}

func containsRule(rules string, rule []string, label string) bool {
	want := " " + strings.Join(rule, " ") + " "
	for line := range strings.Lines(rules) {
		if strings.Contains(line, want) && strings.Contains(line, label) {
			return true
		}
	}
	return false
}

func runIptables(ctx context.Context, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, iptablesTimeout+time.Minute, errors.New(program+" timed out"))
	defer cancel()
	wait := []string{"-w", fmt.Sprint(int(iptablesTimeout.Seconds()))}
	out, err := exec.CommandContext(ctx, program, append(wait, args...)...).Output()
	if exitErr := new(exec.ExitError); errors.As(err, &exitErr) {
		reason := strings.TrimSpace(string(exitErr.Stderr))
		return "", fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, reason)
	}
	return string(out), err
}
