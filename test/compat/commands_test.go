//go:build integration

package compat

import (
	"maps"
	"os/exec"
	"strings"
	"testing"
)

func TestCompatCommandsAndFlags(t *testing.T) {
	const name = "commands"
	bin := binary(t)
	help := func(command string, flags ...string) ([]byte, error) {
		args := append(append(strings.Fields(command)[1:], "--help"), flags...)
		cmd := exec.CommandContext(t.Context(), bin, args...)
		cmd.Env = []string{} // no MAINSTAY_* variable may change a default
		return cmd.Output()
	}

	observed := recording{}
	for commands := []string{"mainstay"}; len(commands) > 0; {
		var probes []probe
		for _, command := range commands {
			probes = append(probes, probe{command, func() []string {
				text, err := help(command)
				if strings.Contains(string(text), "--help --verbose") { // it omits flags
					text, err = help(command, "--verbose")
				}
				if err != nil {
					t.Errorf("%s --help: %v", command, err)
				}
				return helpFacts(text)
			}})
		}
		level := runProbes(probes)
		maps.Copy(observed, level)
		commands = subcommands(level)
	}
	if *recordFlag {
		writeRecording(t, name, observed)
		return
	}

	// The former name of a flag is not in the help, but it must still be accepted.
	recorded := readRecording(t, name)
	for command, facts := range recorded.without(observed) {
		for _, fact := range facts {
			flag, takesValue := strings.CutSuffix(fact, " VALUE")
			if !strings.HasPrefix(flag, "--") || strings.Contains(flag, " ") {
				continue
			}
			if takesValue {
				flag += "=2" // a valid string or number, but not a boolean
			}
			if _, err := help(command, flag); err == nil {
				observed[command] = append(observed[command], fact)
			}
		}
	}
	reportMissing(t, name, recorded.without(observed))
}

func subcommands(r recording) (commands []string) {
	for command, facts := range r {
		for _, fact := range facts {
			if sub, ok := strings.CutPrefix(fact, "command "); ok && sub != "help" { // help lists all commands again
				commands = append(commands, command+" "+sub)
			}
		}
	}
	return commands
}
