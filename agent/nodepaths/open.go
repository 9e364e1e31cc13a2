package nodepaths

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// RecordFile is the file in the data directory that names the directories in use.
const RecordFile = "paths.json"

// Recorded returns the directories that the agent of a data directory uses. They are empty before its first start.
func Recorded(dataDir string) (p Paths, err error) {
	file := filepath.Join(dataDir, RecordFile)
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return Paths{}, nil
	}
	if err != nil {
		return Paths{}, err
	}
	if err := json.Unmarshal(data, &p); err != nil || !filepath.IsAbs(p.Kubelet) || !filepath.IsAbs(p.Logs) {
		return Paths{}, fmt.Errorf("%s is damaged: delete it", file)
	}
	return p, nil
}

// Open chooses the node's directories, creates them, and puts Kubelet on a shared mount. All given paths must be absolute.
// While podsRun, the directories of the last start stay. If it fails, the directories and mounts created so far stay for
// the next call.
func Open(wanted Paths, dataDir string, podsRun bool, log *slog.Logger) (Paths, error) {
	last, err := Recorded(dataDir)
	if err != nil {
		return Paths{}, err
	}
	p := wanted.OrBelow(dataDir)
	for _, f := range Directories() {
		if *f.in(&p), err = f.choose(f.Of(p), f.Of(last), dataDir, podsRun, log.With("flag", "--"+f.Flag)); err != nil {
			return Paths{}, fmt.Errorf("--%s: %w", f.Flag, err)
		}
	}
	for _, dir := range []string{p.Pods(), p.Plugins(), p.PluginRegistry(), p.DevicePlugins(), p.PodResources()} {
		if err := os.MkdirAll(dir, 0o750); err != nil {
			return Paths{}, err
		}
	}
	if err := os.MkdirAll(p.PodLogs(), 0o755); err != nil {
		return Paths{}, err
	}
	if err := share(p.Kubelet); err != nil {
		return Paths{}, fmt.Errorf("--kubelet-dir: %w", err)
	}
	if err := p.inheritLogs(dataDir, last, log); err != nil {
		return Paths{}, fmt.Errorf("--log-dir: %w", err)
	}
	if p.Kubelet == last.Kubelet && p.Logs == last.Logs {
		return p, nil
	}
	data, err := json.Marshal(p)
	if err != nil {
		return Paths{}, err
	}
	return p, datadir.WriteFile(filepath.Join(dataDir, RecordFile), data)
}

// choose claims the wanted directory if it can. Otherwise it takes the last directory, or at the first start a directory
// below dataDir. The reason for such a fallback is only logged. An error means that the returned directory could not be
// claimed.
func (f Directory) choose(wanted, last, dataDir string, podsRun bool, log *slog.Logger) (dir string, err error) {
	own := f.Of(Paths{}.OrBelow(dataDir))
	if wanted == last {
		return wanted, f.claim(wanted, dataDir)
	}
	if wanted != own {
		err = f.Taken(wanted, dataDir)
	}
	if err == nil && last != "" && podsRun {
		log.Warn("the agent will not switch to the new directory until the next reboot, because running pods still use the current one", "present", last, "next", wanted)
		return last, f.claim(last, dataDir)
	}
	if err == nil {
		err = f.claim(wanted, dataDir)
	}
	if err != nil {
		dir = cmp.Or(last, own)
		log.Warn(f.Users+" will not find this node's files at the usual path; free that path and reboot, or point these programs to the directory that the agent is using",
			"using", dir, "error", err)
		return dir, f.claim(dir, dataDir)
	}
	if last != "" {
		log.Warn("the agent has switched to a new directory; delete Holt's files from the old directory by hand", "former", last, "using", wanted)
	}
	return wanted, nil
}
