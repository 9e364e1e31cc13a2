package wireguard

import (
	"github.com/vishvananda/netlink"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// kernel is Linux's WireGuard, which keeps working while the agent is down.
type kernel struct{ client *wgctrl.Client }

// KernelIsUsable reports whether a Device in the caller's network namespace runs in the kernel, or would if it were created.
// The question makes the kernel load its module.
func KernelIsUsable() bool {
	if link, err := netlink.LinkByName(Link); err == nil {
		_, inKernel := link.(*netlink.Wireguard)
		return inKernel
	}
	_, err := netlink.GenlFamilyGet("wireguard")
	return err == nil
}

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
