//go:build linux

package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
)

// addKeyFileFlag adds --key-file to a command that opens a data directory or a snapshot. purpose ends the flag's help.
func addKeyFileFlag(cmd *cobra.Command, purpose string) {
	cmd.Flags().String("key-file", "", "`FILE` with the age key that "+purpose)
}

// loadKeyFile returns the key from --key-file or from the systemd credential, or nil if there is none.
func loadKeyFile(cmd *cobra.Command) (*agekey.Key, error) {
	return agekey.Load(cmd.Flag("key-file").Value.String())
}

// describeEncryption says which recipients a file is encrypted for.
func describeEncryption(recipients []string) string {
	return "encrypted for " + strings.Join(agekey.ShortRecipients(recipients), ", ")
}
