package server

import (
	"context"

	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/storagemigration"
	"github.com/holt-project/holt/server/controllers/writer"
)

// runMigrations carries out StorageVersionMigrations until ctx ends.
func runMigrations(ctx context.Context, s *server) {
	w := writer.New(s.kinds, s.store.View, replicated{s.raft}, s.fields, writer.AdmitBy(s.admission.Builtin(), s.store.View))
	c := storagemigration.New(s.kinds)
	c.Meter = s.observability.metrics.Loops().Loop(c.Name)
	controllers.Run(ctx, c, s.store, storagemigration.Writer{Kinds: s.kinds, Next: w}, s.cfg.Log)
}
