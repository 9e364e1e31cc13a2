package keyring

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/consensus"
)

// Use reports which keys this server uses.
func (m *Manager) Use() (holtapi.KeyUse, error) {
	needed, err := m.Disk.KeysNeeded()
	return holtapi.KeyUse{Primary: m.Keys.Ring().Primary(), Needed: needed}, err
}

// Report returns the listing, and the keys that each server uses. It asks all members at once, and sorts them by name.
// With withBackups, it also asks for the keys of their backups.
func (m *Manager) Report(ctx context.Context, withBackups bool) holtapi.KeyReport {
	l := load(m.Store.View())
	members := m.Cluster.Members()
	servers := make([]holtapi.ServerKeys, len(members))
	var wg sync.WaitGroup
	for i, member := range members {
		wg.Go(func() { servers[i] = m.server(ctx, member, withBackups) })
	}
	wg.Wait()
	slices.SortFunc(servers, func(a, b holtapi.ServerKeys) int { return strings.Compare(a.Name, b.Name) })
	return holtapi.KeyReport{Keys: l.KeyListing, Servers: servers, RecoveryKey: l.describeRecoveryKey()}
}

// server asks one member, which may be this server. If the member cannot report its keys, Error has the reason.
func (m *Manager) server(ctx context.Context, member consensus.Member, withBackups bool) holtapi.ServerKeys {
	out := holtapi.ServerKeys{Name: member.Name}
	self := member.Name == m.Name
	var err error
	if self {
		out.KeyUse, err = m.Use()
	} else {
		out.KeyUse, err = m.peers.use(ctx, member)
	}
	// The backups come second. In the other order, a server could write a backup with the old key and switch to the new
	// key between the two questions.
	switch {
	case err != nil:
		out.Error = err.Error()
	case withBackups && self:
		out.Backups = m.ownBackups(ctx)
	case withBackups:
		out.Backups = m.peers.backups(ctx, member)
	}
	return out
}

func (m *Manager) ownBackups(ctx context.Context) []holtapi.BackupStore {
	ctx, cancel := context.WithTimeout(ctx, storesTimeout)
	defer cancel()
	return m.Backups(ctx)
}
