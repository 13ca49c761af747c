package podnet

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"github.com/vishvananda/netns"
)

// dockerDNSRules send queries for 127.0.0.11, where Docker's containers have their nameserver, to the gateway. They are
// in the sandbox, so that the host sees ordinary queries, and other nodes can take them over.
const dockerDNSRules = `table ip mainstay-dns {
	chain output {
		type nat hook output priority -100
		ip daddr 127.0.0.11 meta l4proto { tcp, udp } th dport 53 dnat to %[1]s
	}
	chain postrouting {
		type nat hook postrouting priority 100
		ip saddr 127.0.0.0/8 ip daddr %[1]s masquerade
	}
}
`

// forwardDockerDNS adds dockerDNSRules to a new sandbox that asks for them.
func (n *Network) forwardDockerDNS(ctx context.Context, s Sandbox, ns netns.NsHandle) error {
	if !s.DockerDNS {
		return nil
	}
	return inNamespace(ns, func() error {
		// The kernel would not route a packet from a loopback address to the gateway.
		if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+podLink+"/route_localnet", []byte("1"), 0); err != nil {
			return err
		}
		nft := exec.CommandContext(ctx, "nft", "-f", "-")
		nft.Stdin = strings.NewReader(fmt.Sprintf(dockerDNSRules, gateway(n.config.PodCIDR)))
		if output, err := nft.CombinedOutput(); err != nil {
			return fmt.Errorf("forward 127.0.0.11 in the sandbox: nft: %w: %s", err, output)
		}
		return nil
	})
}

// inNamespace calls do on a thread in a network namespace. Processes that it starts are in that namespace too.
func inNamespace(ns netns.NsHandle, do func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // if the thread cannot return, it stays locked and exits with the goroutine
		own, err := netns.Get()
		if err != nil {
			done <- err
			return
		}
		defer own.Close()
		if err = netns.Set(ns); err == nil {
			err = do()
		}
		if netns.Set(own) == nil {
			runtime.UnlockOSThread()
		}
		done <- err
	}()
	return <-done
}
