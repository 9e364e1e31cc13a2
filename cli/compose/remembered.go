package compose

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/holt-project/holt/internal/shellword"
	"github.com/holt-project/holt/internal/terminal"
)

// Inputs is how a project was made, as its record remembers it. Paths inside the project are relative to the directory of the first
// Compose file. The role edit can change all of this.
type Inputs struct {
	// Name is the project's name before it became a DNS label. It is empty if the user has always passed --name.
	Name string `json:"name,omitempty"`
	// Files and EnvFiles are empty if the user has left them to the defaults. Read has all files that were read as either.
	Files    []string `json:"files,omitempty"`
	EnvFiles []string `json:"envFiles,omitempty"`
	Read     []string `json:"read,omitempty"`

	Profiles  []string `json:"profiles,omitempty"`
	HostPaths []string `json:"hostPaths,omitempty"`
}

// Recall fills in what the user has left out from what the project remembers. It returns a note about that, or "".
func (remembered *Inputs) Recall(o *Options) (note string, err error) {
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
	if len(o.Files) == 0 && !o.hasFileListInShell() {
		o.Files = recallFiles("-f", remembered.Files)
		recalled = append(recalled, o.Files...)
	}
	if len(o.EnvFiles) == 0 {
		o.EnvFiles = recallFiles("--env-file", remembered.EnvFiles)
		recalled = append(recalled, o.EnvFiles...)
	}
	if err := checkRecalled(dir, recalled, flags, o); err != nil {
		return "", err
	}
	o.Profiles = o.chosenProfiles()
	for _, profile := range remembered.Profiles {
		if !slices.Contains(o.Profiles, profile) {
			o.Profiles = append(o.Profiles, profile)
			flags = append(flags, "--profile "+shellword.Quote(profile))
		}
	}
	var requests []string
	given := slices.Clone(o.HostPaths)
	for _, old := range remembered.HostPaths {
		if !slices.ContainsFunc(given, func(flag string) bool { return hostDirectory(flag) == hostDirectory(old) }) {
			o.HostPaths = append(o.HostPaths, old)
			flags = append(flags, "--host-path "+shellword.Quote(old))
			requests = append(requests, "the project's record: lets its services mount the directory "+terminal.Plain(old)+" of a node")
		}
	}
	if len(requests) > 0 && !o.Preview {
		if o.Allow == nil {
			return "", errors.New(requests[0])
		}
		if err := o.Allow(requests); err != nil {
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
func checkRecalled(dir string, paths, flags []string, o *Options) error {
	for i, path := range paths {
		flag := terminal.Plain(flags[i])
		if isOutside(dir, path) {
			question := "the project was last deployed with " + flag + ", which is outside its directory"
			if o.Confirm == nil {
				return errors.New(question + ": pass that flag again, or others with --switch-files")
			}
			if err := o.Confirm(question + ". Type yes to read that file: "); err != nil {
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

// chosenProfiles returns the profiles of the flags, or else those of the shell. The project's own .env is read again each time.
func (o *Options) chosenProfiles() []string {
	if len(o.Profiles) > 0 {
		return o.Profiles
	}
	return strings.Fields(strings.ReplaceAll(types.NewMapping(o.Env)[consts.ComposeProfiles], ",", " "))
}

func (o *Options) hasFileListInShell() bool {
	return types.NewMapping(o.Env)[consts.ComposeFilePath] != ""
}

// isOutside reports whether a path leads out of the project in dir, so that reading it needs the user's consent.
func isOutside(dir, path string) bool {
	r := report{consent: consent{boundary: newBoundary(dir)}}
	return r.foreign(path) != ""
}

func absoluteIn(dir, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, filepath.FromSlash(path))
}

// hostDirectory returns the PATH of a --host-path.
func hostDirectory(flag string) string { return path.Clean(flag[max(0, strings.Index(flag, "/")):]) }

// inputsOf returns what a project remembers about the files that Load has read, except for its name.
func inputsOf(o Options, details types.ConfigDetails, envFiles []string) *Inputs {
	name := func(file string) string {
		relative, err := filepath.Rel(details.WorkingDir, file)
		if err != nil || !filepath.IsLocal(relative) && isOutside(details.WorkingDir, file) {
			relative = file
		}
		return filepath.ToSlash(relative)
	}
	in := &Inputs{Profiles: o.chosenProfiles(), HostPaths: o.HostPaths}
	for _, file := range details.ConfigFiles {
		in.Read = append(in.Read, name(file.Filename))
	}
	if len(o.Files) > 0 || o.hasFileListInShell() {
		in.Files = slices.Clone(in.Read)
	}
	for _, file := range envFiles {
		in.Read = append(in.Read, name(file))
		if len(o.EnvFiles) > 0 {
			in.EnvFiles = append(in.EnvFiles, name(file))
		}
	}
	return in
}

// CheckSwitch fails if a deploy would make a project from other files than it remembers, unless the user confirms that. next is
// nil for manifests, and confirm is as in Options.
func (remembered *Inputs) CheckSwitch(project string, next *Inputs, confirm func(question string) error) error {
	now := "manifests"
	if next != nil {
		hasSameFlags := slices.Equal(remembered.Files, next.Files) && slices.Equal(remembered.EnvFiles, next.EnvFiles)
		if hasSameFlags || slices.Equal(remembered.Read, next.Read) {
			return nil
		}
		now = strings.Join(next.Read, ", ")
	}
	change := terminal.Plain(fmt.Sprintf("the project %s was made from %s, but this deploy would use %s", project, strings.Join(remembered.Read, ", "), now))
	if confirm != nil {
		return confirm(change + ". Type yes to switch: ")
	}
	return errors.New(change + ": check -n, -f and --env-file, or add --switch-files if you mean that")
}
