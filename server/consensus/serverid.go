package consensus

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/raft"
)

// The stable store holds these keys alongside raft's term and vote. They share a file with the vote and the log on
// purpose: a disk that loses its votes also loses its ID.
var (
	keyDiskID  = []byte("HoltIncarnation")
	keyLineage = []byte("HoltLineage")
)

// serverID identifies a server to raft as name/diskID. The disk ID is a random number that is generated along with the data
// directory. A server that returns with an empty disk has forgotten its votes and entries, so raft must see it as a new
// server.
//
// The Raft lineage identifies the history that the log belongs to. A new lineage begins with a new cluster and with each
// recovery. Servers of different lineages exchange no Raft messages, because the same index and term may mean different
// entries to them.
//
// Every Raft connection begins with the receiver's ID and the sender's lineage (see greeting), and a server with another ID
// rejects the connection. So votes and acknowledgments come only from the disk whose ID is in the configuration. This also
// holds for messages that are in flight when a server is replaced, because their connection closes with the old process.
type serverID struct {
	id     raft.ServerID
	stable raft.StableStore

	lineageMu chanMutex
	lineage   string // guarded by lineageMu; empty until the server belongs to a lineage
}

// raftID builds the server ID that raft uses.
func raftID(name, diskID string) raft.ServerID { return raft.ServerID(name + "/" + diskID) }

// diskID distinguishes the server from earlier and later servers of the same name.
func (i *serverID) diskID() string {
	_, diskID, _ := strings.Cut(string(i.id), "/")
	return diskID
}

// nameOf returns the server's name, which is the part of its ID that users see.
func nameOf(id raft.ServerID) string {
	name, _, _ := strings.Cut(string(id), "/")
	return name
}

// loadServerID reads the ID from the stable store, or creates one for an empty store. existing says whether raft has
// any state.
func loadServerID(name string, stable raft.StableStore, existing bool) (*serverID, error) {
	diskID, err := stableText(stable, keyDiskID)
	if err != nil {
		return nil, err
	}
	lineage, err := stableText(stable, keyLineage)
	if err != nil {
		return nil, err
	}
	if existing && (diskID == "" || lineage == "") {
		return nil, fmt.Errorf("%w: it has Raft state but no server ID, so the log file was lost or replaced", ErrDamaged)
	}
	if diskID == "" {
		diskID = randomID()
		if err := stable.Set(keyDiskID, []byte(diskID)); err != nil {
			return nil, fmt.Errorf("store the server ID: %w", err)
		}
	}
	return &serverID{id: raftID(name, diskID), stable: stable, lineageMu: newChanMutex(), lineage: lineage}, nil
}

// stableText returns the value of a key in the stable store, or "" if the key is missing.
func stableText(stable raft.StableStore, key []byte) (string, error) {
	text, err := stable.Get(key)
	if err != nil && err.Error() != "not found" { // the library's convention for stable stores
		return "", fmt.Errorf("%w: %s: %v", ErrDamaged, key, err)
	}
	return string(text), nil
}

// randomID returns 64 random bits in hexadecimal. crypto/rand never fails.
func randomID() string {
	var b [8]byte
	_, _ = rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

// beginLineage starts a new lineage, unless an interrupted start has already stored one.
func (i *serverID) beginLineage() error {
	if i.currentLineage() != "" {
		return nil
	}
	return i.adopt(randomID())
}

// currentLineage returns the server's Raft lineage, or "" if it has none yet.
func (i *serverID) currentLineage() string {
	unlock := i.lineageMu.lock()
	defer unlock()
	return i.lineage
}

// adopt makes lineage this server's lineage, writing it to disk first. It fails with ErrLeftBehind if the server already
// has a different one.
func (i *serverID) adopt(lineage string) error {
	unlock := i.lineageMu.lock()
	defer unlock()
	if i.lineage == lineage {
		return nil
	}
	if i.lineage != "" {
		return fmt.Errorf("%w: the other server's lineage is %s, and this server's is %s", ErrLeftBehind, lineage, i.lineage)
	}
	if lineage == "" {
		return errors.New("the other server has no Raft lineage")
	}
	if err := i.stable.Set(keyLineage, []byte(lineage)); err != nil {
		return err
	}
	i.lineage = lineage
	return nil
}

// admit fails unless a raft connection is meant for this server and comes from the same lineage. An empty server adopts the
// lineage of the first server that connects to it under its ID.
func (i *serverID) admit(g greeting) error {
	if g.To != string(i.id) {
		return fmt.Errorf("the connection was meant for server %s, but this is server %s", g.To, i.id)
	}
	return i.adopt(g.Lineage)
}
