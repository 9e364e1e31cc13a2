package credentials

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/holt-project/holt/internal/contract/cluster/usernames"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/cluster/bootstrap"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/cluster/membership"
	"github.com/holt-project/holt/server/cluster/ranges"
	"github.com/holt-project/holt/server/consensus"
)

// joinRetryDelay is the delay between attempts to join while no server responds.
const joinRetryDelay = time.Second

// Credentials are a server's certificate and keys, and the address ranges of its cluster.
type Credentials struct {
	pki.Identity
	GossipKeys [][]byte
	// Ring has the keys that encrypt the disk.
	Ring encryption.Ring
	// Initial is set on the first server until its content is known to be in the store.
	Initial *bootstrap.Secrets
	Ranges  ranges.Ranges
}

// Open locks the server's data directory until release is called, and returns the server's credentials. A server without
// credentials joins a cluster or creates one.
func Open(ctx context.Context, s Server) (creds Credentials, release func(), err error) {
	// Check before locking, which would create files in the mount point of a missing disk.
	if err := s.checkDataNotLost(); err != nil {
		return Credentials{}, nil, err
	}
	release, err = s.Dir.Lock()
	if err != nil {
		return Credentials{}, nil, err
	}
	creds, err = s.openLocked(ctx)
	if err != nil {
		release()
		return Credentials{}, nil, err
	}
	return creds, release, nil
}

func (s *Server) openLocked(ctx context.Context) (Credentials, error) {
	consensus.MakeRoomToStart(s.Dir.Raft())
	if err := s.Dir.CheckRestoreFinished(); err != nil {
		return Credentials{}, err
	}
	createsCluster := len(s.Join) == 0 && s.Dir.HasNoData()
	creds, err := s.load(ctx)
	if err != nil {
		return Credentials{}, err
	}
	creds.Ranges = s.Ranges
	if createsCluster {
		s.Log.Info("created a new cluster, because the data directory was empty and --join is not set",
			"cluster", creds.Trust().ClusterID(), "dataDir", s.Dir)
	}
	if keyring.HasRecoveryKey(s.Keyring) {
		s.Log.Warn("the key ring file has a recovery key, so whoever steals it can open all later backups; make sure that you have a copy "+
			"outside the cluster, and then stop the server and delete the field recoveryKeys from this file", "file", s.Keyring)
	}
	s.RecordCluster(creds.Trust())
	return creds, nil
}

// load reads, obtains or creates the credentials. The address ranges of an existing cluster replace s.Ranges.
func (s *Server) load(ctx context.Context) (Credentials, error) {
	id, err := pki.LoadIdentity(s.Dir.Identity())
	switch {
	case errors.Is(err, fs.ErrNotExist) && len(s.Join) > 0:
		return s.joinCluster(ctx)
	case errors.Is(err, fs.ErrNotExist):
		if err := s.Dir.CheckNoState(); err != nil {
			return Credentials{}, err
		}
		return s.createCluster(time.Now())
	case err != nil:
		return Credentials{}, fmt.Errorf("load the server's certificates: %w", err)
	}
	mine := join.Member{Role: "server", Prefix: usernames.ServerPrefix, Name: s.Name}
	if err := mine.Owns(id, string(s.Dir), s.Token); err != nil {
		return Credentials{}, err
	}
	gossipKeys, err := s.Dir.ReadGossipKeys()
	if err != nil {
		return Credentials{}, err
	}
	s.Ranges, err = s.Dir.ReadRanges()
	if err != nil {
		return Credentials{}, err
	}
	ring, err := keyring.Load(s.Keyring)
	if err != nil {
		return Credentials{}, err
	}
	initial, err := s.loadInitialCluster(ring)
	if err != nil {
		return Credentials{}, err
	}

	creds := Credentials{Identity: id, GossipKeys: gossipKeys, Ring: ring, Initial: initial}
	// If the certificate has no address, before is the zero value, which counts as a change.
	if before := join.Address(id); before != s.Bind {
		return s.moveCertificate(ctx, creds, before)
	}
	return s.renewIfInvalid(ctx, creds)
}

// joinCluster joins the cluster. It retries until a server responds or ctx is canceled. A rejection by the cluster is final,
// and every other error from Join is retried.
func (s *Server) joinCluster(ctx context.Context) (Credentials, error) {
	token, err := pki.ParseToken(s.Token)
	if err != nil {
		return Credentials{}, err
	}
	if token.Role != pki.RoleServer {
		return Credentials{}, fmt.Errorf("the token is for the %s role; create one for a server with: holt token create --role server", token.Role)
	}
	for {
		id, grant, err := join.Join(ctx, s.Join, join.Applicant{Token: token, Name: s.Name, Address: s.Bind.String()})
		if err == nil {
			s.Ranges = ranges.Of(grant.Cluster)
			return s.saveGrant(id, grant)
		}
		if errors.Is(err, join.ErrRefused) {
			return Credentials{}, err
		}
		s.Log.Info("no server answers yet; will retry joining", "error", err)
		if !sleep.For(ctx, joinRetryDelay) {
			return Credentials{}, fmt.Errorf("join the cluster: %w", err)
		}
	}
}

// saveGrant stores the credentials that the cluster has granted.
func (s *Server) saveGrant(id pki.Identity, grant join.Grant) (Credentials, error) {
	if grant.KeyRing == nil {
		return Credentials{}, errors.New("the cluster did not send a key ring, because its servers run a different version")
	}
	if err := os.MkdirAll(string(s.Dir), 0o700); err != nil {
		return Credentials{}, err
	}
	ring, err := keyring.Found(s.Keyring, *grant.KeyRing, time.Now())
	if err != nil {
		return Credentials{}, err
	}
	if err := s.Dir.SaveCredentials(id, grant.GossipKeys(), s.Ranges); err != nil {
		return Credentials{}, err
	}
	return Credentials{Identity: id, GossipKeys: grant.GossipKeys(), Ring: ring}, nil
}

// createCluster generates and saves the credentials of a new cluster. If it fails, the files that it has written stay, and
// the next start tries again.
func (s *Server) createCluster(now time.Time) (Credentials, error) {
	authority, err := pki.NewAuthority(now)
	if err != nil {
		return Credentials{}, err
	}
	initial := &bootstrap.Secrets{CACert: authority.CertPEM, CAKey: authority.KeyPEM, GossipKey: gossip.NewKey()}
	fingerprint, err := pki.Fingerprint(authority.CertPEM)
	if err != nil {
		return Credentials{}, err
	}
	for _, role := range []string{pki.RoleServer, pki.RoleAgent} {
		t, err := pki.NewToken(role, fingerprint)
		if err != nil {
			return Credentials{}, err
		}
		initial.Tokens = append(initial.Tokens, t)
	}
	pair, err := authority.Issue(membership.ServerSubject(s.Name, s.Bind, s.Ranges.APIAddress()), now)
	if err != nil {
		return Credentials{}, err
	}
	id := pki.Identity{Pair: pair, AuthorityPEM: authority.CertPEM}
	if err := os.MkdirAll(string(s.Dir), 0o700); err != nil {
		return Credentials{}, err
	}
	ring, err := keyring.Found(s.Keyring, encryption.Ring{}, now)
	if err != nil {
		return Credentials{}, err
	}
	if err := s.saveInitialCluster(initial, ring); err != nil {
		return Credentials{}, err
	}
	keys := [][]byte{initial.GossipKey}
	// This comes last, because load takes the identity as the sign that the directory is complete.
	if err := s.Dir.SaveCredentials(id, keys, s.Ranges); err != nil {
		return Credentials{}, err
	}
	return Credentials{Identity: id, GossipKeys: keys, Ring: ring, Initial: initial}, nil
}

// initialClusterLabel is the associated data of the encrypted file. It is part of the format on disk.
var initialClusterLabel = []byte("holt founding")

func (s *Server) saveInitialCluster(initial *bootstrap.Secrets, ring encryption.Ring) error {
	data, err := json.Marshal(initial)
	if err != nil {
		return err
	}
	sealed, err := ring.Seal(data, initialClusterLabel)
	if err != nil {
		return err
	}
	return datadir.WriteFile(s.Dir.Bootstrap(), sealed)
}

// loadInitialCluster returns nil if there is no bootstrap file.
func (s *Server) loadInitialCluster(ring encryption.Ring) (*bootstrap.Secrets, error) {
	sealed, err := os.ReadFile(s.Dir.Bootstrap())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	data, err := ring.Open(sealed, initialClusterLabel)
	if err != nil {
		return nil, fmt.Errorf("decrypt %s: %w", s.Dir.Bootstrap(), err)
	}
	var initial bootstrap.Secrets
	if err := json.Unmarshal(data, &initial); err != nil {
		return nil, fmt.Errorf("decode %s: %w", s.Dir.Bootstrap(), err)
	}
	return &initial, nil
}
