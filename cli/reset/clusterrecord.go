package reset

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/clusterrecord"
)

// planClusterRecord adds the step that deletes the record of the server's cluster, which would keep the next installation from
// creating a cluster. The step must come after the server has stopped, because a server writes the record when it starts.
func planClusterRecord(p *plan, server machine.Role) {
	// The default path applies whatever the data directory is, because the configuration that chose it may be gone.
	record := clusterrecord.Path(server.Settings["config"], true)
	if _, err := os.Lstat(record); errors.Is(err, fs.ErrNotExist) {
		return
	}
	paths := []string{record}
	if filepath.Dir(record) == machine.ConfigDir { // without holt install, the server creates the directory
		paths = append(paths, machine.ConfigDir+"/")
	}
	p.add("Delete the record of the server's cluster", []string{record}, func(context.Context) error { return removePaths(paths) })
}
