package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/agenttunnel"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/oidc"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/cluster/connections"
	"github.com/holt-project/holt/server/cluster/credentials"
	"github.com/holt-project/holt/server/cluster/floatingip"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/cluster/virtualip"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/consensus/raftlog"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/monitoring/metrics"
	"github.com/holt-project/holt/server/registry/imagebackup"
	"github.com/holt-project/holt/server/registry/replica"
	"github.com/holt-project/holt/server/transport/listener"
	"github.com/holt-project/holt/server/transport/peers"
)

// closeTimeout bounds the shutdown of Raft.
const closeTimeout = 5 * time.Second

// member holds the parts that make a server a member of its cluster and keep its state. No field changes after openMember.
type member struct {
	// identity holds the current certificate and CAs. clusterID stays the same when they change.
	identity  *pki.Holder
	clusterID string
	port      *listener.Listener
	kinds     *kinds.Registry
	store     *fsm.Store
	raft      *consensus.Server
	// keys encrypt the Raft log and snapshots. keyring rotates them.
	keys    *encryption.Holder
	keyring *keyring.Manager
	gossip  *gossip.Pool
	// tunnels come from the agents of outside nodes.
	tunnels agenttunnel.Hub
	backups backup.Service
	// images stores the files of pushed images. imageUploader may be nil.
	images        *replica.Replica
	imageUploader *imagebackup.Uploader
	cutOff        api.CutOff
	floatingIP    *floatingip.Service
}

// openMember opens the ports and the Raft storage.
func openMember(cfg *Config, creds credentials.Credentials, issuers *oidc.Authenticator, meters *metrics.Set) (*member, error) {
	reg := kinds.Builtin()
	keys := encryption.NewHolder(creds.Ring)
	store := fsm.New(reg.Schema(), 0)
	identity, err := pki.NewHolder(creds.Identity)
	if err != nil {
		return nil, err
	}
	port, err := listener.Open(cfg.address(), identity.ServerTLS(listener.Protocols...), identity.ClientTLS, connections.IsServer, cfg.Log)
	if err != nil {
		return nil, err
	}
	cluster := creds.Trust().ClusterID()
	// Until Raft is open, clients are told that the server is starting. That is a best effort, and cannot fail the start.
	stopAnswering := port.AnswerWhileOpening(newOpeningAPI(issuers, cfg.Log), cfg.Log)
	raft, err := consensus.Open(consensus.Config{
		Name: cfg.Name, Address: cfg.address(), Cluster: cluster, DataDir: cfg.dir().Raft(),
		Transport: port.Streams(), Bootstrap: creds.Initial != nil, Keys: keys, Log: cfg.Log,
		DiskReserve: consensus.DefaultDiskReserve, Decode: decoderOf(reg), KnownToAll: isKnownToAll,
		Timing: consensus.Timing{Heartbeat: cfg.HeartbeatTimeout, Election: cfg.ElectionTimeout},
	}, store)
	stopAnswering()
	if errors.Is(err, consensus.ErrForeign) {
		err = fmt.Errorf("%w: choose another directory with --data-dir; do not delete this one, which may hold the only copy of that state", err)
	}
	if err != nil {
		return nil, errors.Join(keyring.WithAdvice(err, cfg.Keyring), port.Close())
	}
	rotation := keyring.New(keyring.Config{Name: cfg.Name, Path: cfg.Keyring, Keys: keys, Store: store, Cluster: raft,
		Disk: raft, Encode: reg.ByStore("secrets").Encode, Transport: peers.Transport(identity.ClientTLS), Log: cfg.Log})
	pool, err := gossip.Start(gossip.Config{Name: gossip.MemberName(pki.RoleServer, cfg.Name), Address: cfg.Bind.String(),
		Port: int(cfg.GossipPort), Keys: creds.GossipKeys, Note: cfg.externalIP().GossipNote()}, cfg.Log)
	if err != nil {
		err = fmt.Errorf("%w; if an agent on this machine is using the port, add %s to the agent's --join and restart the agent", err, cfg.url())
		return nil, errors.Join(err, raft.Close(context.Background()), port.Close())
	}
	backups, err := newBackups(cfg, cluster, store, raft, keys, meters)
	if err != nil {
		return nil, errors.Join(err, pool.Close(), raft.Close(context.Background()), port.Close())
	}
	rotation.Backups = backup.NewInventory(cfg.Name, cfg.SnapshotDir, backups.Handler.Schedule).Stores
	if backups.Uploads() {
		rotation.StoreSealed = backups.Handler.Schedule.Uploader.StoreSealedKey
	}
	m := &member{identity: identity, clusterID: cluster, port: port,
		kinds: reg, store: store, raft: raft, keys: keys, keyring: rotation, gossip: pool, backups: backups}
	m.images, err = openImages(cfg, m)
	if err != nil {
		return nil, errors.Join(err, m.close())
	}
	m.imageUploader, err = newImageUploader(cfg, m)
	if err != nil {
		return nil, errors.Join(err, m.close())
	}
	m.floatingIP, err = openFloatingIP(cfg, m)
	if err != nil {
		return nil, errors.Join(err, m.close())
	}
	return m, nil
}

// decoderOf returns a function that decodes the object of an op.
func decoderOf(reg *kinds.Registry) func(fsm.Op) (fsm.Value, error) {
	return func(op fsm.Op) (fsm.Value, error) {
		if op.Resource == kinds.TrashStore {
			return kinds.DecodeTrashRecord(op.Raw)
		}
		kind := reg.ByStore(op.Resource)
		if kind == nil {
			return nil, fmt.Errorf("%w: %s", fsm.ErrUnknownResource, op.Resource)
		}
		return kind.Decode(op.Raw)
	}
}

// servers returns a new transport to the other servers.
func (m *member) servers() http.RoundTripper { return peers.Transport(m.identity.ClientTLS) }

// agents returns a new way to reach the agents, which uses direct for those that can be dialed.
func (m *member) agents(direct http.RoundTripper) *peers.Agents {
	return &peers.Agents{Transport: direct, Tunnels: &m.tunnels, TLS: m.identity.PeerTLS}
}

// ownAPI returns a new client for this server's own API. The API forwards writes to the leader.
func (m *member) ownAPI(cfg *Config) *client.Client {
	c, _ := client.NewFollowing([]string{cfg.url()}, m.identity.ClientTLS, "holt/"+cfg.Version) // fails only for an empty list
	return c
}

func (m *member) log() raftlog.Log { return raftlog.Log{Raft: m.raft} }

func (m *member) state() raftlog.State { return raftlog.State{Store: m.store, Raft: m.raft} }

// close closes Raft, gossip and the port, in this order. Each is closed even if an earlier one fails.
func (m *member) close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return errors.Join(m.raft.Close(ctx), m.gossip.Close(), m.port.Close())
}

// certificateHolder returns the client of a new connection, if the API accepts its certificate.
func (m *member) certificateHolder(state tls.ConnectionState) (listener.Client, bool) {
	return connections.CertificateHolder(auth.Requests{View: m.store.View, ClusterID: m.clusterID}, state)
}

// newOpeningAPI returns the handler that tells clients that the server is reading its data directory.
func newOpeningAPI(issuers *oidc.Authenticator, log *slog.Logger) http.Handler {
	caughtUp := func(context.Context) error {
		return fmt.Errorf("%w: it is reading its data directory; see its log for progress", consensus.ErrCatchingUp)
	}
	return api.Opening(api.Config{NeedsCredentials: needsCredentials(issuers), Start: api.Start{CaughtUp: caughtUp}, Log: log})
}

// openVirtualIP lets the port listen on the virtual IP too. It returns nil if the server has no virtual IP. If it fails, the
// port may already listen there, until the caller closes the port.
func openVirtualIP(cfg *Config, port *listener.Listener) (*virtualip.Address, error) {
	if !cfg.VirtualIP.IsValid() {
		return nil, nil
	}
	if err := port.AlsoOn(netip.AddrPortFrom(cfg.VirtualIP, cfg.Port)); err != nil {
		return nil, fmt.Errorf("--virtual-ip %s: %w", cfg.VirtualIP, err)
	}
	address, err := virtualip.Open(cfg.VirtualIP, cfg.Bind, cfg.Log)
	if err != nil {
		return nil, fmt.Errorf("--virtual-ip %s: %w", cfg.VirtualIP, err)
	}
	return address, nil
}

// competeFor returns the service that competes for the virtual IP. Like the other services, it keeps running while a
// stopping server sends its clients away, because giving up the address would break their connections. address may be nil.
func competeFor(address *virtualip.Address, raft *consensus.Server, gossipPort uint16, created time.Time) service {
	if address == nil {
		return func(context.Context) {}
	}
	return func(ctx context.Context) {
		address.Run(ctx, virtualip.Cluster{
			KnowsLeader: func() bool {
				name, _, _ := raft.Leader()
				return name != ""
			},
			Members: func() []netip.AddrPort { return peers.GossipPorts(raft.Members(), gossipPort) },
			Created: created,
		})
	}
}

// Capabilities returns the formats and kinds of this build.
func Capabilities() *consensus.Capabilities {
	return consensus.CapabilitiesOf(fsm.New(kinds.Builtin().Schema(), 0))
}
