package nft

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"
	"sigs.k8s.io/knftables"
)

// TableName returns the name of the table that a cluster has for a purpose.
func TableName(cluster, purpose string) string {
	return fmt.Sprintf("ms-%.4x-%s", sha256.Sum256([]byte(cluster)), purpose)
}

// A table's name determines its family. The default is ip.
const (
	// IPv6Suffix marks a table of the family inet, which also sees IPv6. It may be followed by a number.
	IPv6Suffix = "-ipv6"
	// EdgePurpose is the purpose of the only table of the family ip6.
	EdgePurpose = "edge"
	// HoldsPurpose is the purpose of another table of the family inet.
	HoldsPurpose = "holds"
)

// familyOf returns a table's family, by its name and by its number.
func familyOf(table string) (knftables.Family, uint8) {
	switch {
	case strings.Contains(table, IPv6Suffix), strings.HasSuffix(table, HoldsPurpose):
		return knftables.InetFamily, unix.NFPROTO_INET
	case strings.HasSuffix(table, EdgePurpose):
		return knftables.IPv6Family, unix.NFPROTO_IPV6
	}
	return knftables.IPv4Family, unix.NFPROTO_IPV4
}

// Open returns the client for a table, which need not exist.
func Open(table string, options ...knftables.Option) (knftables.Interface, error) {
	family, _ := familyOf(table)
	client, err := knftables.New(family, table, options...)
	if err != nil {
		return nil, fmt.Errorf("nftables (Debian package nftables): %w", err)
	}
	return client, nil
}

// DeleteTable makes tx delete its table if there is one.
func DeleteTable(tx *knftables.Transaction) {
	tx.Add(&knftables.Table{}) // deleting a missing table would fail
	tx.Delete(&knftables.Table{})
}

// Remove removes a table. A missing one is not an error.
func Remove(ctx context.Context, table string) error {
	client, err := Open(table)
	if err != nil {
		return err
	}
	tx := client.NewTransaction()
	DeleteTable(tx)
	if err := client.Run(ctx, tx); err != nil {
		return fmt.Errorf("remove nftables table %s: %w", table, err)
	}
	return nil
}
