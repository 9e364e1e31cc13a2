package wireguard

import (
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// kernel is Linux's WireGuard, which keeps working while the agent is down.
type kernel struct{ client *wgctrl.Client }

func openKernel() (backend, error) {
	client, err := wgctrl.New()
	if err != nil {
		return nil, err
	}
	return kernel{client}, nil
}

func (k kernel) configure(c wgtypes.Config) error { return k.client.ConfigureDevice(Link, c) }

func (k kernel) peers() ([]wgtypes.Peer, error) {
	device, err := k.client.Device(Link)
	if err != nil {
		return nil, err
	}
	return device.Peers, nil
}

func (k kernel) close() { k.client.Close() }
