//go:build linux

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/node/eviction"
)

func TestEvictionSettingsSources(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config.yaml")
	const text = "eviction-hard: [memory.available<1Gi, nodefs.available<5%]\nimage-gc-high-threshold: 90\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("MAINSTAY_EVICTION_SOFT", "pid.available<2000")
	var got eviction.Settings
	cmd := &cobra.Command{Use: "node", Run: func(*cobra.Command, []string) {}}
	command.AddConfigFlag(cmd)
	addEvictionFlags(cmd.Flags(), &got)
	command.Execute(t.Context(), cmd, []string{"--config", file, "--eviction-soft-grace-period", "pid.available=1m"})
	want := eviction.Defaults()
	want.Hard = eviction.Thresholds{eviction.Memory: {Number: 1 << 30}, eviction.NodeFS: {Percent: 5}}
	want.Soft = eviction.Thresholds{eviction.PIDs: {Number: 2000}}
	want.SoftGrace = eviction.Periods{eviction.PIDs: time.Minute}
	want.ImagesHigh = 90
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("settings (-want +got):\n%s", diff)
	}
}

func TestEvictionRejectsInvalidSettings(t *testing.T) {
	for flag, want := range map[string]string{
		"--eviction-hard=memory<1Gi":           "unknown signal",
		"--eviction-soft=memory.available<1Gi": "needs a grace period",
		"--image-gc-high-threshold=70":         "--image-gc-low-threshold must be",
	} {
		for _, name := range []string{"up", "agent"} {
			var out bytes.Buffer
			cmd := root()
			cmd.SetErr(&out)
			code := command.Execute(t.Context(), cmd, []string{name, flag, "--data-dir", t.TempDir()})
			if code != 2 || !strings.Contains(out.String(), want) {
				t.Errorf("%s %s: code %d: %s", name, flag, code, out.String())
			}
		}
	}
}
