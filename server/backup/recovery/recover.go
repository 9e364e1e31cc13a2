package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strings"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/usernames"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/cluster/serverdir"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/kinds"
)

// StoppedServer says where the server that Recover works on has its files.
type StoppedServer struct {
	DataDir string
	// Keyring defaults to the key ring in DataDir.
	Keyring string
	Log     *slog.Logger
}

// Survivor describes the server that a cluster is recovered from.
type Survivor struct {
	Name, Address string
	Members       []consensus.Member
	// Index and Term are those of the last entry of its log.
	Index, Term uint64
}

// Recover makes the stopped server the only server of its cluster. It calls confirm first, and gives up if confirm returns
// an error. It calls done after it has succeeded. See consensus.Survivor for what is kept and what may be lost.
func Recover(ctx context.Context, stopped StoppedServer, confirm, done func(Survivor) error) (err error) {
	dir := serverdir.Dir(stopped.DataDir)
	id, err := pki.LoadIdentity(dir.Identity())
	if errors.Is(err, fs.ErrNotExist) { // check first: locking would create a file in an unrelated directory
		return fmt.Errorf("%s is not the data directory of a server: set --data-dir to the right one", dir)
	}
	if err != nil {
		return fmt.Errorf("load the server's certificates: %w", err)
	}
	release, err := dir.Lock()
	if err != nil {
		return err
	}
	defer release()
	s, me, err := stopped.open(id)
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

// open opens the Raft storage of the stopped server. The caller closes it.
func (stopped StoppedServer) open(id pki.Identity) (*consensus.Survivor, Survivor, error) {
	dir := serverdir.Dir(stopped.DataDir)
	var me Survivor
	cert, err := pki.ParseCertificate(id.CertPEM)
	if err != nil {
		return nil, me, fmt.Errorf("parse the server's certificate: %w", err)
	}
	name, ok := strings.CutPrefix(cert.Subject.CommonName, usernames.ServerPrefix)
	if !ok {
		return nil, me, fmt.Errorf("%s belongs to %s, which is not a server: set --data-dir to the data directory of a server", dir, cert.Subject.CommonName)
	}
	// Any other error from Stat is left for OpenSurvivor to report.
	if _, err := os.Stat(dir.Raft()); errors.Is(err, fs.ErrNotExist) {
		return nil, me, fmt.Errorf("%s holds no state: the server has never been a member of its cluster", dir)
	}
	ringFile := cmp.Or(stopped.Keyring, dir.Keyring())
	ring, err := keyring.Load(ringFile)
	if err != nil {
		return nil, me, err
	}
	s, err := consensus.OpenSurvivor(dir.StoppedRaft(name, id.Trust(), ring, stopped.Log))
	if err != nil {
		return nil, me, fmt.Errorf("%s: %w", dir, keyring.WithAdvice(err, ringFile))
	}
	me = Survivor{Name: name, Members: s.Members, Index: s.Index, Term: s.Term}
	for _, m := range s.Members {
		if m.Name == name {
			me.Address = m.Address
		}
	}
	return s, me, nil
}
