package compose

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
)

// harmlessVariables hold no secret, and projects commonly use them in paths and names.
var harmlessVariables = []string{"HOME", "PWD", "USER", consts.ComposeProjectName}

// errNotAllowed ends an attempt that needs the user's consent.
var errNotAllowed = errors.New("the project needs something that has not been allowed")

// consent tracks what a project needs from outside its boundary.
type consent struct {
	boundary
	preview bool
	shell   types.Mapping   // the variables of the process
	chosen  []string        // the files outside the project that the user has named
	allowed map[string]bool // by the text of the request
	// requests are not allowed yet. The attempt goes on without them, so that one list can show as many as possible.
	requests    []message
	skippedFile bool // one of the requests is for a file
	// questions are asked once the attempt has no requests and no errors. It goes on without their mounts.
	questions []question
}

// request reports whether the user has allowed an action. If not, it adds the action to the next list.
func (r *report) request(at position, action string) bool {
	if r.allowed[action] {
		return true
	}
	if !slices.ContainsFunc(r.requests, func(m message) bool { return m.text == action }) {
		r.requests = append(r.requests, message{at, action})
	}
	return false
}

// requestForDeploy is request for an action that matters only once something is built or runs. A preview gets a note instead.
func (r *report) requestForDeploy(at position, format string, args ...any) bool {
	action := fmt.Sprintf(format, args...)
	if r.preview {
		r.noteAboutAt(at, informative, action, "a deploy asks for confirmation, because the project %s")
		return false
	}
	return r.request(at, action)
}

// foreign describes a path that needs the user's consent. It returns "" for a path that belongs to the project.
func (r *report) foreign(path string) string {
	target := r.escape(path)
	if target == "" {
		all := targets(path)
		i := slices.IndexFunc(all, r.isPersonal)
		if i < 0 {
			return ""
		}
		target = all[i]
	}
	if target == path {
		return target
	}
	return fmt.Sprintf("%s (through %s)", target, r.relative(path))
}

// mayRead reports whether Load may read a path. Every read of a path that the project chooses must be preceded by it.
func (r *report) mayRead(at position, path string) bool {
	if slices.Contains(r.chosen, path) {
		return true
	}
	target := r.foreign(path)
	if target == "" || r.request(at, "reads "+target) {
		return true
	}
	r.skippedFile = true
	return false
}

// mayBuildWith reports whether a builder may get a path. role says what the path is to the build.
func (k key) mayBuildWith(path, role string) bool {
	target := k.r.foreign(path)
	return target == "" || k.requestForDeploy("gives a build %s as %s", target, role)
}

func (k key) requestForDeploy(format string, args ...any) bool {
	return k.r.requestForDeploy(k.find().position, format, args...)
}

// choose allows the files that the user has named. One that appears to be in the project still needs consent if it is a link
// that leads outside, because the user may not know that.
func (r *report) choose(projectDir string, files []string) {
	for _, file := range files {
		inProject, err := filepath.Rel(projectDir, file)
		looksInside := err == nil && filepath.IsLocal(inProject)
		if !looksInside && r.escape(filepath.Dir(file)) != "" {
			r.chosen = append(r.chosen, file)
		}
	}
}

// maxExpanded bounds the text that variables are replaced with, because each line of a small file can double it.
const maxExpanded = 32 << 20

// watch returns a lookup function that also requests each variable that comes from the user's shell. Past maxExpanded it records
// an error, and all variables are empty.
func (r *report) watch(lookup template.Mapping) func(string) (string, bool) {
	return func(name string) (string, bool) {
		r.useVariable(name)
		if r.expanded > maxExpanded {
			return "", true
		}
		value, isSet := lookup(name)
		r.expanded += len(value)
		if r.expanded > maxExpanded {
			r.rejectAt(r.locateVariable(name), "the variables expand to more than %d MiB: check for values that repeat each other", maxExpanded>>20)
			return "", true
		}
		return value, isSet
	}
}

// useVariable requests a variable, if it comes from the shell. Load returns no project until the user has agreed.
func (r *report) useVariable(name string) {
	if r.isShellVariable(name) {
		r.requestVariable(r.locateVariable(name), name)
	}
}

// isShellVariable reports whether a variable has a value from the shell, and is not one of the harmless ones.
func (r *report) isShellVariable(name string) bool {
	// On Windows, compose-go ignores the case of a name.
	shell := types.ConfigDetails{Environment: r.shell}
	value, _ := shell.LookupEnv(name)
	return value != "" && !slices.Contains(harmlessVariables, name)
}

func (r *report) requestVariable(at position, name string) {
	r.requestForDeploy(at, "uses the variable %s from your shell", name)
}

// usePassedVariables requests the variables that a service lists without a value, which compose-go fills in by itself.
func (r *report) usePassedVariables(at key, values types.Mapping) {
	for name, value := range values {
		isPassed := value == r.shell[name] && !at.at(name).isTyped(name, value)
		if isPassed && r.isShellVariable(name) {
			r.requestVariable(at.at(name).find().position, name)
		}
	}
}

// nodeAccess requests the settings that open the node to a service. In a local cluster, the node is the user's machine.
func (s *service) nodeAccess() {
	if s.Privileged {
		s.at("privileged").requestForDeploy("runs the service %s with full access to its node", s.Name)
	}
	for _, device := range s.Devices {
		s.at("devices").requestForDeploy("gives the service %s the device %s of its node", s.Name, device.Source)
	}
	for name, mode := range map[string]string{"network_mode": s.NetworkMode, "pid": s.Pid, "ipc": s.Ipc} {
		if mode == "host" {
			s.at(name).requestForDeploy("runs the service %s with \"%s: host\"", s.Name, name)
		}
	}
}
