package drill

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/recovery"
)

// raftTimeout is long, because a change of leader on a busy machine would fail the restore.
const raftTimeout = 2 * time.Second

// startServers starts a new cluster with the backup's address ranges, and returns a client of each server.
// If it fails, the servers that have started keep running until ctx is canceled or the process exits.
func startServers(ctx context.Context, h backup.Header, n int) (clients []*client.Client, err error) {
	c := server.Config{NoControllers: true, NoSites: true, Bind: netip.MustParseAddr("127.0.1.0"), Port: server.DefaultPort,
		GossipPort: ports.Gossip, HeartbeatTimeout: raftTimeout, ElectionTimeout: raftTimeout, MinVoters: 1, Log: slog.New(slog.DiscardHandler)}
	ranges, err := recovery.RangesOf(h)
	if err != nil {
		return nil, err
	}
	c.SetRanges(ranges)
	if c.ServiceCIDR.Addr().Is6() {
		c.Bind = netip.MustParseAddr("fd68:6f6c:7464::")
	}
	for i := range n {
		c.Name = fmt.Sprint("drill-", i+1)
		c.Bind = c.Bind.Next()
		c.DataDir = filepath.Join(privateDir, c.Name)
		admin, err := startServer(ctx, c)
		if err != nil {
			return nil, fmt.Errorf("server %s did not start: %w", c.Name, err)
		}
		clients = append(clients, admin)
		if i == 0 {
			token, err := os.ReadFile(filepath.Join(c.DataDir, "server-token"))
			if err != nil {
				return nil, err
			}
			c.Join = []string{"https://" + netip.AddrPortFrom(c.Bind, c.Port).String()}
			c.Token = strings.TrimSpace(string(token))
		}
	}
	return clients, nil
}

// startServer runs a server in the background until ctx is canceled, even if connecting to it fails. It returns an
// administrator's client.
func startServer(ctx context.Context, c server.Config) (*client.Client, error) {
	loopback, err := netlink.LinkByName("lo")
	if err != nil {
		return nil, fmt.Errorf("find the loopback interface: %w", err)
	}
	if err := netlink.LinkSetUp(loopback); err != nil {
		return nil, fmt.Errorf("bring up the loopback interface: %w", err)
	}
	if c.Bind.Is6() {
		address := &netlink.Addr{IPNet: netlink.NewIPNet(c.Bind.AsSlice()), Flags: unix.IFA_F_NODAD}
		if err := netlink.AddrAdd(loopback, address); err != nil {
			return nil, fmt.Errorf("add an address to the loopback interface: %w", err)
		}
	}
	// Wait until the server is ready or has failed. Nobody reads an error after that, but requests to the server then fail.
	started := make(chan error, 2)
	c.Ready = func() { started <- nil }
	go func() { started <- errors.Join(server.Run(ctx, c), ctx.Err()) }()
	if err := <-started; err != nil {
		return nil, err
	}
	return kubeconfig.Connect(ctx, filepath.Join(c.DataDir, "admin.kubeconfig"), "holt-drill")
}
