package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/usernames"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/kinds"
)

// Survivor is a stopped server that a cluster can be recovered from.
type Survivor struct {
	Name, Address string
	Members       []consensus.Member
	// Index and Term are those of the last entry of its log.
	Index, Term uint64
}

// Recover makes the stopped server in c.DataDir the only server of its cluster. It calls confirm first, and gives up if
// confirm returns an error. It calls done after it has succeeded. It uses only the fields DataDir, Keyring and Log of c.
// See consensus.Survivor for what is kept and what may be lost.
func Recover(ctx context.Context, c Config, confirm, done func(Survivor) error) (err error) {
	id, err := pki.LoadIdentity(c.path(identityDir))
	if errors.Is(err, fs.ErrNotExist) { // check first: locking would create a file in an unrelated directory
		return fmt.Errorf("%s is not the data directory of a server: set --data-dir to the right one", c.DataDir)
	}
	if err != nil {
		return fmt.Errorf("load the server's certificates: %w", err)
	}
	release, err := datadir.Lock(c.DataDir, "server")
	if err != nil {
		return err
	}
	defer release()
	s, me, err := c.survivor(id)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if err := confirm(me); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	amend := func(store *fsm.Store) error { return backup.AmendSurvivor(store, revisionFloor()) }
	if err := s.Recover(fsm.New(kinds.Builtin().Schema(), 0), amend); err != nil {
		return fmt.Errorf("%w; no data was lost, and you can run the command again", err)
	}
	return done(me)
}

// survivor opens the Raft storage of the stopped server. The caller closes it.
func (c *Config) survivor(id pki.Identity) (*consensus.Survivor, Survivor, error) {
	var me Survivor
	cert, err := pki.ParseCertificate(id.CertPEM)
	if err != nil {
		return nil, me, fmt.Errorf("parse the server's certificate: %w", err)
	}
	name, ok := strings.CutPrefix(cert.Subject.CommonName, usernames.ServerPrefix)
	if !ok {
		return nil, me, fmt.Errorf("%s belongs to %s, which is not a server: set --data-dir to the data directory of a server", c.DataDir, cert.Subject.CommonName)
	}
	// Any other error from Stat is left for OpenSurvivor to report.
	if _, err := os.Stat(c.path(raftDir)); errors.Is(err, fs.ErrNotExist) {
		return nil, me, fmt.Errorf("%s holds no state: the server has never been a member of its cluster", c.DataDir)
	}
	if c.Keyring == "" {
		c.Keyring = c.path(keyring.File)
	}
	ring, err := keyring.Load(c.Keyring)
	if err != nil {
		return nil, me, err
	}
	s, err := consensus.OpenSurvivor(stoppedConsensus(c, name, id, ring))
	if err != nil {
		return nil, me, fmt.Errorf("%s: %w", c.DataDir, withKeyAdvice(err, c.Keyring))
	}
	me = Survivor{Name: name, Members: s.Members, Index: s.Index, Term: s.Term}
	for _, m := range s.Members {
		if m.Name == name {
			me.Address = m.Address
		}
	}
	return s, me, nil
}

// stoppedConsensus describes the Raft storage of a server that is not running.
func stoppedConsensus(c *Config, name string, id pki.Identity, ring encryption.Ring) consensus.Config {
	return consensus.Config{Name: name, Cluster: id.Trust().ClusterID(), DataDir: c.path(raftDir), Keys: encryption.NewHolder(ring), Log: c.Log}
}

// withKeyAdvice adds the next step to an error about a missing key.
func withKeyAdvice(err error, ring string) error {
	if errors.Is(err, consensus.ErrMissingKey) {
		return fmt.Errorf("%w. The key ring is %s. %s", err, ring, keyring.Advice(ring))
	}
	return err
}
