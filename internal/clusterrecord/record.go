package clusterrecord

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// Variable is the environment variable that overrides the record's path. An empty value turns the record off.
	Variable = "HOLT_CLUSTER_RECORD"
	// Name is the file name for a server that has no configuration file, or whose file is server.yaml.
	Name = "server" + suffix

	suffix    = ".cluster"
	configDir = "/etc/holt"
)

// Record is the content of the file.
type Record struct {
	// Cluster is the cluster's ID, and Created is when its first CA became valid.
	Cluster string    `json:"cluster"`
	Created time.Time `json:"created"`
	// DataDir is where the server last had its data.
	DataDir string `json:"dataDir"`
}

// Path returns the path of a server's record, or "" if the server keeps no record. configFile may be empty.
//
// Each configuration file in /etc/holt has its own record, so several servers can share a machine. A server without such a
// file keeps a record only if it uses the default data directory, so an experiment or a test leaves nothing in /etc.
func Path(configFile string, usesDefaultDataDir bool) string {
	if path, ok := os.LookupEnv(Variable); ok {
		return path
	}
	// Abs fails only without a working directory, and then a relative file cannot be loaded either.
	absolute, _ := filepath.Abs(configFile)
	if configFile != "" && filepath.Dir(absolute) == configDir {
		return strings.TrimSuffix(absolute, filepath.Ext(absolute)) + suffix
	}
	if usesDefaultDataDir {
		return filepath.Join(configDir, Name)
	}
	return ""
}

// Read returns the record. Only an error that wraps fs.ErrNotExist means that there is none.
func Read(path string) (Record, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return Record{}, err
	}
	var r Record
	if err := json.Unmarshal(data, &r); err != nil {
		return Record{}, fmt.Errorf("%s: %w", path, err)
	}
	return r, nil
}

// Write replaces the record durably, and creates its directory if necessary.
func (r Record) Write(path string) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return datadir.WriteFile(path, append(data, '\n'))
}
