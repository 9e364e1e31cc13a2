package keyring

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/holt-project/holt/internal/holtapi/keysapi"
)

// Use reports which keys this server uses.
func (m *Manager) Use() (keysapi.Use, error) {
	needed, err := m.Disk.KeysNeeded()
	return keysapi.Use{Primary: m.Keys.Ring().Primary(), Needed: needed}, err
}

// Report returns the listing, and the keys that each server uses.
func (m *Manager) Report(ctx context.Context) keysapi.Report {
	return keysapi.Report{Keys: load(m.Store.View()).Listing, Servers: m.servers(ctx)}
}

// servers asks every member at once, this one included. The result is sorted by name.
func (m *Manager) servers(ctx context.Context) []keysapi.Server {
	members := m.Cluster.Members()
	out := make([]keysapi.Server, len(members))
	var wg sync.WaitGroup
	for i, member := range members {
		wg.Go(func() {
			var err error
			out[i].Name = member.Name
			if member.Name == m.Name {
				out[i].Use, err = m.Use()
			} else {
				out[i].Use, err = m.peers.use(ctx, member)
			}
			// A member that cannot report stays in the result, with the reason in Error.
			if err != nil {
				out[i].Error = err.Error()
			}
		})
	}
	wg.Wait()
	slices.SortFunc(out, func(a, b keysapi.Server) int { return strings.Compare(a.Name, b.Name) })
	return out
}
