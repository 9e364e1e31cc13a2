package deploy

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/shellword"
	"github.com/holt-project/holt/internal/terminal"
)

// sources is how a Compose project was made. Paths are relative to the directory of the first Compose file, unless the user has
// given an absolute path outside it. The role edit can change all of this.
type sources struct {
	// Name is the project's name before it became a DNS label. It is empty if the user has always passed --name.
	Name string `json:"name,omitempty"`
	// Files and EnvFiles are empty if the user has left them to the defaults. Read has all files that were read as either.
	Files    []string `json:"files,omitempty"`
	EnvFiles []string `json:"envFiles,omitempty"`
	Read     []string `json:"read,omitempty"`

	Profiles  []string `json:"profiles,omitempty"`
	HostPaths []string `json:"hostPaths,omitempty"`
}

// recall fills in what the user has left out from what the project remembers. It returns a note about that, or "".
func (remembered *sources) recall(o *compose.Options, s Source) (note string, err error) {
	dir := o.Dir
	if len(o.Files) > 0 {
		dir = filepath.Dir(absoluteIn(o.Dir, o.Files[0]))
	}
	var flags []string
	recallFiles := func(flag string, names []string) (paths []string) {
		for _, name := range names {
			paths = append(paths, absoluteIn(dir, name))
			flags = append(flags, flag+" "+shellword.Quote(name))
		}
		return paths
	}
	var recalled []string
	if len(o.Files) == 0 && !isFileListInShell() {
		o.Files = recallFiles("-f", remembered.Files)
		recalled = append(recalled, o.Files...)
	}
	if len(o.EnvFiles) == 0 {
		o.EnvFiles = recallFiles("--env-file", remembered.EnvFiles)
		recalled = append(recalled, o.EnvFiles...)
	}
	if err := checkRecalled(dir, recalled, flags, s); err != nil {
		return "", err
	}
	for _, profile := range remembered.Profiles {
		if !slices.Contains(o.Profiles, profile) {
			o.Profiles = append(o.Profiles, profile)
			flags = append(flags, "--profile "+shellword.Quote(profile))
		}
	}
	var requests []string
	for _, old := range remembered.HostPaths {
		if !slices.ContainsFunc(s.HostPaths, func(given string) bool { return hostDirectory(given) == hostDirectory(old) }) {
			o.HostPaths = append(o.HostPaths, old)
			flags = append(flags, "--host-path "+shellword.Quote(old))
			requests = append(requests, "the project's record: lets its services mount the directory "+terminal.Plain(old)+" of a node")
		}
	}
	if len(requests) > 0 && !s.Preview {
		if err := s.allow(requests); err != nil {
			return "", err
		}
	}
	if len(flags) == 0 {
		return "", nil
	}
	return "as in the project's last deploy, Holt uses " + terminal.Plain(strings.Join(flags, " ")), nil
}

// checkRecalled fails for a remembered file that is missing, or that is outside the project unless the user agrees. --yes is not
// enough for that, because it expresses trust in the project's files, whereas others can write the record.
func checkRecalled(dir string, paths, flags []string, s Source) error {
	for i, path := range paths {
		flag := terminal.Plain(flags[i])
		if compose.IsOutside(dir, path) {
			question := "the project was last deployed with " + flag + ", which is outside its directory"
			if s.Confirm == nil {
				return errors.New(question + ": pass that flag again, or others with --switch-files")
			}
			if err := s.Confirm(question + ". Type yes to read that file: "); err != nil {
				return err
			}
		}
		if _, err := os.Stat(path); err != nil {
			return fmt.Errorf("the project was last deployed with %s, which cannot be read (%w): restore that file, or pass others with --switch-files",
				flag, errors.Unwrap(err))
		}
	}
	return nil
}

func isFileListInShell() bool { return os.Getenv("COMPOSE_FILE") != "" }

func absoluteIn(dir, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, filepath.FromSlash(path))
}

// hostDirectory returns the PATH of a --host-path.
func hostDirectory(flag string) string { return path.Clean(flag[max(0, strings.Index(flag, "/")):]) }

// sourcesOf returns what a project remembers after a deploy with the options.
func sourcesOf(o compose.Options, id compose.Identity, s Source) *sources {
	dir := filepath.Dir(id.Files[0])
	names := func(paths []string) (all []string) {
		for _, file := range paths {
			name, err := filepath.Rel(dir, file)
			isGivenInFull := slices.Contains(s.Files, file) || slices.Contains(s.EnvFiles, file)
			if err != nil || isGivenInFull && compose.IsOutside(dir, file) {
				name = file
			}
			all = append(all, filepath.ToSlash(name))
		}
		return all
	}
	result := &sources{Read: names(slices.Concat(id.Files, id.EnvFiles)), Profiles: o.Profiles, HostPaths: o.HostPaths}
	if s.Name == "" {
		result.Name = id.Name
	}
	if len(o.Files) > 0 || isFileListInShell() {
		result.Files = names(id.Files)
	}
	if len(o.EnvFiles) > 0 {
		result.EnvFiles = names(id.EnvFiles)
	}
	return result
}

// checkSwitch fails if a deploy would make a project from other files than before, unless the user means that. next is nil for
// manifests.
func checkSwitch(name string, before, next *sources, s Source) error {
	if before == nil {
		return nil
	}
	now := "manifests"
	if next != nil {
		if before.Name != "" && next.Name != "" && before.Name != next.Name {
			return fmt.Errorf("the project %s belongs to the Compose project %.80q, not to %q: choose another name with --name, "+
				"or pass --name %[1]s if they are the same", name, before.Name, next.Name)
		}
		hasSameFlags := slices.Equal(before.Files, next.Files) && slices.Equal(before.EnvFiles, next.EnvFiles)
		if hasSameFlags || slices.Equal(before.Read, next.Read) {
			return nil
		}
		now = strings.Join(next.Read, ", ")
	}
	change := terminal.Plain(fmt.Sprintf("the project %s was made from %s, but this deploy would use %s", name, strings.Join(before.Read, ", "), now))
	switch {
	case s.Switch:
		return nil
	case s.Confirm != nil:
		return s.Confirm(change + ". Type yes to switch: ")
	}
	return errors.New(change + ": check -n, -f and --env-file, or add --switch-files if you mean that")
}
