package wireguard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
)

// sync configures the device once. It returns the node's next report, and the result for Apply.
func (t *Tunnels) sync(ctx context.Context, v *view, now time.Time) (status *encryption.Status, problem error) {
	status = &encryption.Status{Phase: encryption.Starting}
	if previous := t.Status(); previous != nil {
		*status = *previous
		status.Error = ""
	}
	err := t.configure(ctx, v, status, now)
	t.failures++
	if err == nil {
		t.failures = 0
	}
	switch {
	case t.failures >= failureThreshold:
		status.Error = err.Error()
		problem = err
	case t.sessions.isCutOff(v, now):
		problem = fmt.Errorf("no handshake with any other node: allow UDP port %d between the nodes", status.Port)
	case t.hasLostAddress() && !v.isAlone:
		problem = fmt.Errorf("this host no longer has the node's address %s: restart the agent", t.config.NodeIP)
	}
	if status.Phase == encryption.Started && (v.mesh.IsEnforced() || v.mesh.IsComplete()) {
		status.Phase = encryption.Enforced
	}
	if !v.mesh.IsEnforced() {
		return status, nil // the plain routes still work
	}
	return status, problem
}

// configure brings the device in line with the view, and records the result in status.
func (t *Tunnels) configure(ctx context.Context, v *view, status *encryption.Status, now time.Time) error {
	mayRotate := func() bool { return now.Sub(v.lastContact) < maxContactAge && !t.sessions.wouldLosePeer(v) }
	keys, err := t.keys.advance(v.publishedKey(), now, mayRotate)
	if keys.announced != (wgtypes.Key{}) {
		status.PublicKey = keys.announced.String()
	}
	return errors.Join(err, t.configureDevice(ctx, v, status, keys.private, now))
}

// configureDevice is the part of configure that works even if the keys cannot be written.
func (t *Tunnels) configureDevice(
	ctx context.Context, v *view, status *encryption.Status, key wgtypes.Key, now time.Time,
) error {
	if v.isAlone { // it needs no device, and no open port
		*status = encryption.Status{Phase: encryption.Enforced, PublicKey: status.PublicKey}
		clear(t.sessions)
		return t.device.remove()
	}
	if err := t.scanIfDue(now); err != nil {
		return err
	}
	state, err := t.ensureDevice(ctx, v.mtu(t.local), key)
	if err != nil {
		return err
	}
	t.describeEndpoint(status, state.ListenPort)
	if state.PrivateKey == (wgtypes.Key{}) {
		clear(t.sessions)
		return nil
	}
	if changes := t.sessions.reconcile(v, t.local, state.Peers, now); len(changes) > 0 {
		err = t.device.configure(wgtypes.Config{Peers: changes})
	}
	status.NoHandshake = t.sessions.noHandshake(v, status, now)
	if status.Phase == encryption.Starting && t.sessions.areKnown(v, now) {
		status.Phase = encryption.Started
	}
	return err
}

// hasLostAddress reports whether the host has been given another address since the agent started.
func (t *Tunnels) hasLostAddress() bool {
	return len(t.local.subnets) > 0 && !t.local.has(t.config.NodeIP)
}

func (t *Tunnels) scanIfDue(now time.Time) error {
	if now.Sub(t.scannedAt) < scanInterval {
		return nil
	}
	local, err := scanLinks(t.config.NodeIP)
	if err == nil {
		t.local, t.scannedAt = local, now
	}
	return err
}

// ensureDevice returns the state of a device that has its routes and, unless that is zero, the private key.
func (t *Tunnels) ensureDevice(ctx context.Context, mtu int, key wgtypes.Key) (*wgtypes.Device, error) {
	state, isNew, err := t.device.ensure(ctx, mtu)
	if isNew {
		clear(t.sessions)
		t.unrouted = true
	}
	if err != nil {
		return nil, err
	}
	if t.unrouted {
		t.unrouted = t.config.Route(ctx) != nil // the owner of the routes reports the error
	}
	if key == (wgtypes.Key{}) || key.PublicKey() == state.PublicKey {
		return state, nil
	}
	t.config.Log.Info("WireGuard key set", "publicKey", key.PublicKey().String(), "device", state.Type.String())
	state.PrivateKey = key
	return state, t.device.configure(wgtypes.Config{PrivateKey: &key})
}

// describeEndpoint records how other nodes reach this one.
func (t *Tunnels) describeEndpoint(status *encryption.Status, port int) {
	t.mu.Lock()
	public := t.public
	t.mu.Unlock()
	status.Port = uint16(port)
	status.MTU = t.local.mtu
	if public != nil || status.Addresses == nil { // otherwise the saved addresses are better
		status.Addresses, status.BehindNAT = t.local.advertised(public)
	}
}
