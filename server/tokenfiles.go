package server

import (
	"context"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/server/cluster/bootstrap"
	"github.com/holt-project/holt/server/cluster/credentials"
)

// newTokenFiles returns the files with the join tokens. A server that has not joined another one creates them, which covers
// the first server of a cluster and a restored one.
func newTokenFiles(cfg *Config, m *member, api *client.Client) *bootstrap.TokenFiles {
	return &bootstrap.TokenFiles{
		Paths:         cfg.dir().TokenFiles(),
		CreateMissing: len(cfg.Join) == 0,
		Store:         m.store,
		Linearize:     m.raft.Linearize,
		API:           api,
		Log:           cfg.Log,
	}
}

// writeAdminFiles writes the kubeconfig and the join tokens when the server becomes ready.
func writeAdminFiles(ctx context.Context, cfg *Config, boot *bootstrap.Bootstrapper, admin *credentials.Kubeconfig,
	tokens *bootstrap.TokenFiles) error {
	if err := credentials.WriteAdminFiles(boot, admin, tokens); err != nil {
		return err
	}
	if !cfg.NoControllers {
		tokens.Refresh(ctx) // a failure must not keep the server from starting, for example with a full disk
	}
	return nil
}
