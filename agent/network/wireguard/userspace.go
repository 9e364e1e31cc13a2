package wireguard

import (
	"encoding/hex"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/tun"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// userspace is wireguard-go on a persistent TUN link.
type userspace struct {
	device *device.Device
	// restarted is set if peers may still have sessions with a previous process. Without a new handshake they would keep
	// using those for another 15 s.
	restarted bool
}

// sizedTUN reports a fixed MTU, even before it has been set on the link.
type sizedTUN struct {
	tun.Device
	mtu int
}

func (t sizedTUN) MTU() (int, error) { return t.mtu, nil }

// openUserspace starts wireguard-go. It turns off link monitoring, so that sockets are opened only on the caller's
// thread, and therefore in its network namespace.
func openUserspace(mtu int, restarted bool, log *slog.Logger) (backend, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	request, _ := unix.NewIfreq(Link) // fails only for a long name
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	if err == nil {
		err = unix.IoctlSetInt(fd, unix.TUNSETPERSIST, 1)
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("attach to %s: %w", Link, err)
	}
	link, _, err := tun.CreateUnmonitoredTUNFromFD(fd)
	if err != nil {
		return nil, err
	}
	// Most errors concern one packet to a peer that is unreachable.
	failed := func(format string, args ...any) { log.Debug("WireGuard failed", "error", fmt.Sprintf(format, args...)) }
	logger := &device.Logger{Verbosef: device.DiscardLogf, Errorf: failed}
	return &userspace{device.NewDevice(sizedTUN{link, mtu}, conn.NewDefaultBind(), logger), restarted}, nil
}

// configure speaks WireGuard's cross-platform configuration protocol.
func (u *userspace) configure(c wgtypes.Config) error {
	var b strings.Builder
	if c.PrivateKey != nil {
		fmt.Fprintf(&b, "private_key=%x\nlisten_port=%d\n", c.PrivateKey[:], *c.ListenPort)
	}
	for _, p := range c.Peers {
		fmt.Fprintf(&b, "public_key=%x\n", p.PublicKey[:])
		if p.Remove {
			b.WriteString("remove=true\n")
			continue
		}
		if p.Endpoint != nil {
			fmt.Fprintf(&b, "endpoint=%s\n", p.Endpoint)
		}
		fmt.Fprintf(&b, "persistent_keepalive_interval=%.0f\nreplace_allowed_ips=true\n", p.PersistentKeepaliveInterval.Seconds())
		for _, subnet := range p.AllowedIPs {
			fmt.Fprintf(&b, "allowed_ip=%s\n", &subnet)
		}
	}
	if err := u.device.IpcSet(b.String()); err != nil {
		return err
	}
	// If its handshake is lost, WireGuard repeats it.
	if u.restarted && len(c.Peers) > 0 {
		u.restarted = false
		for _, p := range c.Peers {
			if peer := u.device.LookupPeer(device.NoisePublicKey(p.PublicKey)); peer != nil {
				peer.SendKeepalive() // begins with a handshake
			}
		}
	}
	return u.device.Up()
}

// peers reads the same protocol, in which the lines about a peer follow its key.
func (u *userspace) peers() (peers []wgtypes.Peer, err error) {
	state, err := u.device.IpcGet()
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(state) {
		switch name, value, _ := strings.Cut(strings.TrimSpace(line), "="); name {
		case "public_key":
			var peer wgtypes.Peer
			_, err = hex.Decode(peer.PublicKey[:], []byte(value))
			peers = append(peers, peer)
		case "last_handshake_time_sec":
			var seconds int64
			seconds, err = strconv.ParseInt(value, 10, 64)
			peers[len(peers)-1].LastHandshakeTime = time.Unix(seconds, 0)
		}
		if err != nil {
			return nil, err
		}
	}
	return peers, nil
}

func (u *userspace) close() { u.device.Close() }
