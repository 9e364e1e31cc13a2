package server

import (
	"maps"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/backup/namespacetrash"
	"github.com/holt-project/holt/server/controllers/namespace"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/features"
)

// newNamespaceTrash wires the trash of namespaces, and adds its routes to own.
func newNamespaceTrash(cfg *Config, m *member, authz auth.Rules, own handlers) *namespacetrash.Trash {
	trash := &namespacetrash.Trash{Store: m.store, Kinds: m.kinds, Propose: m.raft.Propose, Linearize: m.log().Linearize, Authz: authz,
		DeletionDelay: namespace.DeletionDelay, Log: cfg.Log}
	maps.Copy(own, trash.Routes())
	return trash
}

// isKnownToAll lets an empty trash take its first namespace while a server is down.
func isKnownToAll(v fsm.View, resource string) bool {
	return resource == kinds.TrashStore && features.Known(v, features.RecoveryPoints)
}
