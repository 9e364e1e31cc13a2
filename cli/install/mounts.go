package install

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/yamlfile"
)

func mountsFile(s Service) string {
	return "/etc/systemd/system/" + s.unit() + ".service.d/mounts.conf"
}

// mountFiles returns the drop-ins that make each unit wait for the disks of its data directories. The unit itself covers the
// default directories, so a service that has always used those gets no drop-in.
func (i *Installer) mountFiles(services []Service) ([]file, error) {
	var files []file
	for _, s := range services {
		dirs, err := i.customDataDirs(s)
		if err != nil {
			return nil, err
		}
		if len(dirs) == 0 && !exists(i.Root+mountsFile(s)) {
			continue
		}
		content := "# holt install rewrites this file from the data-dir settings.\n[Unit]\n"
		for _, dir := range dirs {
			escaped := strings.ReplaceAll(dir, "%", "%%") // systemd would expand a specifier
			content += "RequiresMountsFor=" + strconv.Quote(escaped) + "\n"
		}
		files = append(files, file{path: mountsFile(s), content: []byte(content), mode: 0o644})
	}
	return files, nil
}

// customDataDirs returns the data directories of a service and of the agent that it runs, except for the default ones.
func (i *Installer) customDataDirs(s Service) ([]string, error) {
	roles := []Service{s}
	if configPath, ok := s.Config["agent-config"].(string); ok && configPath != "" {
		agent := Service{Role: pki.RoleAgent}
		content, err := os.ReadFile(i.Root + path.Join("/", configPath))
		if err == nil {
			err = yamlfile.Unmarshal(content, &agent.Config)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the server reports a missing file when it starts
			return nil, fmt.Errorf("--agent-config %s: %w", configPath, err)
		}
		roles = append(roles, agent)
	}

	var dirs []string
	for _, role := range roles {
		defaultDir := Service{Role: role.Role}.dataDir()
		if role.dataDir() != defaultDir {
			dirs = append(dirs, role.dataDir())
		}
	}
	return dirs, nil
}
