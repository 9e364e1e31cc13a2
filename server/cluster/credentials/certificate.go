package credentials

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

// Renewal renews this server's certificate and the administrator's kubeconfig. It signs locally, because
// every server has the cluster's CA in its state.
type Renewal struct {
	server          *Server
	store           *fsm.Store
	identity        *pki.Holder
	writeKubeconfig func() error
}

// NewRenewal returns the Renewal of the certificate in identity. It renews the kubeconfig along with it.
func NewRenewal(s Server, store *fsm.Store, identity *pki.Holder, kubeconfig *Kubeconfig) *Renewal {
	return &Renewal{server: &s, store: store, identity: identity, writeKubeconfig: kubeconfig.write}
}

// Run renews the certificate before it expires, until ctx is canceled.
func (r *Renewal) Run(ctx context.Context) {
	r.identity.Keep(ctx, r.sign, r.save, r.server.Log)
}

// Follow switches to the cluster's current CAs, and renews the certificate if they require that.
func (r *Renewal) Follow(ctx context.Context, trust pki.Trust) error {
	return r.identity.Follow(ctx, trust, r.sign, r.save)
}

func (r *Renewal) sign(_ context.Context, csr []byte) ([]byte, error) {
	cluster, err := clusterkeys.Load(r.store.View())
	if err != nil {
		return nil, err
	}
	return cluster.Authority.Sign(csr, r.server.Subject(), time.Now())
}

func (r *Renewal) save(id pki.Identity) error {
	if _, err := os.Stat(r.server.Dir.Kubeconfig()); !errors.Is(err, fs.ErrNotExist) { // a deleted kubeconfig stays deleted
		if err := r.writeKubeconfig(); err != nil {
			return err
		}
	}
	return id.Save(r.server.Dir.Identity())
}

// MatchConfig renews the certificate now if its names and addresses differ from the configured ones.
func (r *Renewal) MatchConfig(ctx context.Context) error {
	have := r.identity.Certificate()
	want := r.server.Subject()
	if slices.Equal(have.DNSNames, want.DNS) && slices.EqualFunc(have.IPAddresses, want.IPs, net.IP.Equal) {
		return nil
	}
	return r.identity.Renew(ctx, r.sign, r.save)
}

// moveCertificate issues a certificate and a kubeconfig for s.Bind after the server's address has changed. It signs with the
// CA in its own data directory, because the other servers cannot reach it until it has the new certificate, and their
// addresses may have changed too.
func (s *Server) moveCertificate(ctx context.Context, creds Credentials, before netip.Addr) (Credentials, error) {
	if err := s.Ranges.Validate(s.Bind); err != nil {
		return creds, fmt.Errorf("cannot change the server's address from %s to %s: %w", before, s.Bind, err)
	}
	// If the directory is a copy and the original server still runs, the same member could vote twice in one term.
	if err := join.CheckOriginal(ctx, creds.Identity, string(s.Dir), netip.AddrPortFrom(before, s.Port)); err != nil {
		return creds, err
	}
	cluster, err := s.storedKeys(creds)
	if errors.Is(err, errNoState) && s.canJoin() {
		return s.joinCluster(ctx)
	}
	if err != nil {
		return creds, fmt.Errorf("the server's address changed from %s to %s, so it needs a new certificate: %w", before, s.Bind, err)
	}
	creds.Identity, err = s.signOwnCertificate(ctx, creds.Identity, cluster)
	if err == nil {
		err = s.saveBeforeRaft(creds.Identity, cluster)
	}
	if err != nil {
		return creds, fmt.Errorf("issue a certificate for address %s: %w", s.Bind, err)
	}
	s.Log.Warn("the server's address changed; its certificate and admin.kubeconfig were updated, but copies of that file still have the old address",
		"address", s.Bind, "before", before)
	return creds, nil
}

// renewIfInvalid renews the server's certificate and admin.kubeconfig if either has expired or is not valid yet. It runs
// before Raft starts, because servers with such certificates reject each other, and so would never elect a leader.
func (s *Server) renewIfInvalid(ctx context.Context, creds Credentials) (Credentials, error) {
	own, err := pki.ParseCertificate(creds.CertPEM)
	if err != nil {
		return creds, err
	}
	now := time.Now()
	isValid := pki.ValidAt(own, now)
	if isValid && !adminCertificateInvalid(s.Dir, now) {
		return creds, nil
	}
	if err := creds.Trust().CheckClock(now); err != nil {
		s.Log.Error("the server's certificates are not valid, and will not be renewed at this date", "error", err)
		return creds, nil
	}
	cluster, err := s.storedKeys(creds)
	switch {
	case err != nil && isValid:
		s.Log.Warn("cannot renew admin.kubeconfig until the server is ready", "error", err)
		return creds, nil
	case errors.Is(err, errNoState) && s.canJoin():
		return s.joinCluster(ctx)
	case err != nil:
		return creds, fmt.Errorf("the server's certificate has expired or is not valid yet, and cannot be renewed: %w", err)
	}
	creds.Identity, err = s.signOwnCertificate(ctx, creds.Identity, cluster)
	if err != nil {
		return creds, fmt.Errorf("renew the server's certificate: %w", err)
	}
	// On a full disk, the server runs with the certificate in memory, and its next start renews the certificate again.
	if err := s.saveBeforeRaft(creds.Identity, cluster); err != nil {
		s.Log.Error("cannot save the renewed certificates", "error", err)
		return creds, nil
	}
	s.Log.Warn("the server's certificate or admin.kubeconfig had expired or was not valid yet; both were renewed, but copies of " +
		"admin.kubeconfig were not")
	return creds, nil
}

// CheckDates fails if the certificate has become invalid before the server is ready, which happens when the clock is set
// shortly after a boot. The CA's key is out of reach then: Raft holds the data directory, and needs a leader to fill the store.
func (r *Renewal) CheckDates() error {
	if r.identity.Valid() {
		return nil
	}
	clockIsWrong := r.identity.Identity().Trust().CheckClock(time.Now()) != nil
	if clockIsWrong { // another start would renew nothing
		return nil
	}
	return errors.New("the server's certificate became invalid while the server was starting, perhaps because the clock was set: " +
		"start the server again, and it will renew the certificate")
}

// signOwnCertificate returns id with a new certificate. It saves nothing.
func (s *Server) signOwnCertificate(ctx context.Context, id pki.Identity, cluster clusterkeys.Cluster) (pki.Identity, error) {
	holder, err := pki.NewHolder(id)
	if err != nil {
		return id, err
	}
	sign := func(_ context.Context, csr []byte) ([]byte, error) {
		return cluster.Authority.Sign(csr, s.Subject(), time.Now())
	}
	err = holder.Renew(ctx, sign, func(pki.Identity) error { return nil })
	return holder.Identity(), err
}

// saveBeforeRaft saves id and a new admin.kubeconfig. That file gets the contexts of the other servers once this one is ready.
func (s *Server) saveBeforeRaft(id pki.Identity, cluster clusterkeys.Cluster) error {
	self := func() []consensus.Member { return []consensus.Member{{Name: s.Name, Address: s.Address()}} }
	kubeconfig := &Kubeconfig{server: s, members: self}
	renewal := &Renewal{server: s, writeKubeconfig: func() error { return kubeconfig.issue(cluster) }}
	return renewal.save(id)
}

func (s *Server) canJoin() bool { return len(s.Join) > 0 && s.Token != "" }

// errNoState says that the data directory has no CA, because the server's first start was interrupted.
var errNoState = errors.New("this server has no state yet: start it with --join and a token from: holt token create --role server")

// storedKeys reads the CA that has signed the server's certificate from the data directory, before Raft runs.
func (s *Server) storedKeys(creds Credentials) (cluster clusterkeys.Cluster, err error) {
	if initial := creds.Initial; initial != nil {
		cluster.Trust = creds.Trust()
		cluster.Authority, err = pki.LoadAuthority(initial.CACert, initial.CAKey)
		return cluster, err
	}
	own, err := pki.ParseCertificate(creds.CertPEM)
	if err != nil {
		return cluster, err
	}
	store := fsm.New(kinds.Builtin().Schema(), 0)
	// Load can fail until the log has been replayed far enough, so an error here means "keep reading". If it persists, the
	// final Load returns it.
	err = consensus.ReadState(s.Dir.StoppedRaft(s.Name, creds.Trust(), creds.Ring, s.Log), store, func(v fsm.View) bool {
		cluster, err := clusterkeys.Load(v)
		return err == nil && cluster.Trust.IsCurrent(own)
	})
	if err == nil {
		cluster, err = clusterkeys.Load(store.View())
	}
	if errors.Is(err, consensus.ErrNotAServer) || errors.Is(err, clusterkeys.ErrNoCluster) {
		return cluster, errNoState
	}
	return cluster, keyring.WithAdvice(err, s.Keyring)
}
