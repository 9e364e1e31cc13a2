package keyring

import (
	"context"
	"slices"
	"strings"
	"sync"
)

// Use is which keys a server uses. It is part of what /holt/v1/status tells.
type Use struct {
	// Primary is the key that it seals with.
	Primary string `json:"primary"`
	// Needed are the keys without which its disk cannot be read: one, unless keys are changing.
	Needed []string `json:"needed"`
}

// Server is how the keys are used on a server.
type Server struct {
	Name string `json:"name"`
	Use
	// Error says why it could not be asked; empty if it answered.
	Error string `json:"error,omitempty"`
}

// Report is the cluster's keys and who uses them.
type Report struct {
	Keys    Listing  `json:"keys"`
	Servers []Server `json:"servers"`
}

// Use tells which keys this server uses.
func (m *Manager) Use() (Use, error) {
	needed, err := m.Disk.KeysNeeded()
	return Use{m.Keys.Ring().Primary(), needed}, err
}

// Report asks all servers.
func (m *Manager) Report(ctx context.Context) Report {
	return Report{load(m.Store.View()).Listing, m.servers(ctx)}
}

// servers asks every member at once, this one included. They are in the order of their names, whenever they joined.
func (m *Manager) servers(ctx context.Context) []Server {
	members := m.Cluster.Members()
	out := make([]Server, len(members))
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
			if err != nil {
				out[i].Error = err.Error()
			}
		})
	}
	wg.Wait()
	slices.SortFunc(out, func(a, b Server) int { return strings.Compare(a.Name, b.Name) })
	return out
}
