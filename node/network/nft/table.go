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

// IPv6Suffix marks the name of a table that has the family inet, and so also sees IPv6. All others have the family ip.
// It may be followed by a number.
const IPv6Suffix = "-ipv6"

// familyOf returns a table's family, by its name and by its number.
func familyOf(table string) (knftables.Family, uint8) {
	if strings.Contains(table, IPv6Suffix) {
		return knftables.InetFamily, unix.NFPROTO_INET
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
