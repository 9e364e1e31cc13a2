package compose

import (
	"cmp"
	"errors"
	"path/filepath"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
)

// Identity says which project some Options select.
type Identity struct {
	// Name is as Docker Compose spells it, and Namespace is that name as a DNS label.
	Name, Namespace string
	// Files are the Compose files, and EnvFiles the files of variables. The paths are absolute.
	Files, EnvFiles []string
}

// Identify returns the identity that Load would give a project. It reads only what the name depends on, so it also works for
// files that cannot be deployed at the moment, which is when people want to roll back.
func Identify(o Options) (id Identity, err error) {
	r := newReport(o, nil)
	defer r.catchWarnings()()
	details := r.open(o)
	if err := r.err(); err != nil {
		return id, err
	}
	if len(details.ConfigFiles) == 0 {
		return id, errors.New("the Compose file is outside the project's directory")
	}
	written := ""
	for _, file := range details.ConfigFiles {
		for _, document := range r.files[file.Filename].documents {
			written = cmp.Or(r.text(child(document, "name")), written)
		}
	}
	id.Files = filesOf(details)
	id.EnvFiles = r.envFiles(o)
	id.Name = loader.NormalizeProjectName(cmp.Or(r.env[consts.ComposeProjectName], written, filepath.Base(details.WorkingDir)))
	id.Namespace = label(id.Name)
	return id, nil
}

// IsOutside reports whether a path leads out of the project in dir, so that reading it needs the user's consent.
func IsOutside(dir, path string) bool {
	r := report{consent: consent{boundary: newBoundary(dir)}}
	return r.foreign(path) != ""
}

// WorkloadName returns the name of a service's workload.
func WorkloadName(service string) string { return label(service) }

// ServiceName returns the name of a workload's Service with the given suffix, such as site or vip.
func ServiceName(workload, suffix string) string { return join(workload, suffix) }
