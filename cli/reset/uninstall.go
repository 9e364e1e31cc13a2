package reset

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent"
	"github.com/holt-project/holt/cli/machine"
)

const (
	// recordFile lists what holt install created, in order. A trailing slash marks a directory.
	recordFile  = machine.ConfigDir + "/installed"
	cacheDir    = "/var/cache/holt"
	packageUnit = "/usr/lib/systemd/system/holt@.service"
)

func hasUnits() bool {
	return machine.Exists("/run/systemd/system") && (machine.Exists("/etc/systemd/system/holt@.service") || machine.Exists(packageUnit))
}

func systemctl(ctx context.Context, args ...string) error {
	if out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

// planUninstall adds the steps that remove temporary and installed files. Exists and hasUnits return false for a path that
// cannot be examined, and Glob finds nothing in a directory that it cannot read. At worst, something is left behind or
// is not listed as kept.
func planUninstall(p *plan) error {
	temporary := []string{cacheDir}
	self, _ := os.Executable() // the usual directories are searched too
	for _, dir := range slices.Compact([]string{"/usr/bin", filepath.Dir(self), "/usr/local/bin"}) {
		// Glob fails only if dir makes the pattern malformed, and then nothing there is deleted.
		staged, _ := filepath.Glob(dir + "/.holt-upgrade-*")
		temporary = append(temporary, staged...)
	}
	for _, dir := range temporary {
		// A path that is missing or cannot be examined is skipped.
		if info, err := os.Lstat(dir); err == nil && info.IsDir() {
			if err := planDirectory(p, "Delete temporary files", directory{dir: dir, content: []string{"*"}}, nil); err != nil {
				return err
			}
		}
	}
	paths, err := readRecord(recordFile)
	if err != nil {
		return err
	}
	if machine.Exists(packageUnit) {
		p.keep("the holt package: to remove it after the reset, run apt-get purge holt or dnf remove holt")
	} else if len(paths) == 0 {
		p.keep("the binary and its units: there is no record of an install in %s", recordFile)
	}
	configuration, _ := filepath.Glob(machine.ConfigDir + "/*") // the pattern is well-formed
	for _, file := range configuration {
		if !slices.Contains(paths, file) && !p.lists(file) {
			p.keep("%s: holt install did not create it", file)
		}
	}
	state := filepath.Dir(agent.DefaultDataDir)
	if local, _ := filepath.Glob(state + "/sandboxes/*/hosts"); len(local) > 0 {
		p.keep("local clusters: to remove them, run holt down")
	} else if machine.Exists(state) {
		paths = append(paths, state+"/")
	}
	reload := hasUnits()
	p.add("Uninstall (directories only if empty)", paths, func(ctx context.Context) error {
		if err := removePaths(paths); err != nil {
			return err
		}
		if !reload {
			return nil
		}
		return systemctl(ctx, "daemon-reload")
	})
	return nil
}

// readRecord returns the paths in the order of removal. A repeated reset needs the binary and the record, so they are
// the last files.
// A missing record yields no paths and no error.
func readRecord(file string) ([]string, error) {
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	self, _ := os.Executable() // only for the order
	var files, last, dirs []string
	for _, path := range slices.Backward(strings.FieldsFunc(string(data), func(r rune) bool { return r == '\n' || r == '\r' })) {
		switch {
		case !filepath.IsAbs(path):
			return nil, fmt.Errorf("%s: %q is not an absolute path: remove that line", file, path)
		case strings.HasSuffix(path, "/"):
			dirs = append(dirs, path)
		case path == file || path == self:
			last = append(last, path)
		// A kubectl link that cannot be read is kept.
		case !strings.HasSuffix(path, "/bin/kubectl") || linksToHolt(path): // the administrator may have replaced the link
			files = append(files, path)
		}
	}
	return slices.Concat(files, last, dirs), nil
}

func linksToHolt(path string) bool {
	target, err := os.Readlink(path)
	return err == nil && filepath.Base(target) == "holt"
}

func removePaths(paths []string) error {
	for _, path := range paths {
		if strings.HasSuffix(path, "/") {
			_ = unix.Rmdir(path) // fails unless it is empty
		} else if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
