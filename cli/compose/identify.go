package compose

import (
	"cmp"
	"errors"
	"path/filepath"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
)

// Identify returns the name and namespace that Load would give a project. It reads only what the name depends on, so it also works for
// files that cannot be deployed at the moment, which is when people want to roll back.
func Identify(o Options) (name, namespace string, err error) {
	r := newReport(o, nil)
	defer r.catchWarnings()()
	details := r.open(o)
	if err := r.err(); err != nil {
		return "", "", err
	}
	if len(details.ConfigFiles) == 0 {
		return "", "", errors.New("the Compose file is outside the project's directory")
	}
	written := ""
	for _, file := range details.ConfigFiles {
		for _, document := range r.files[file.Filename].documents {
			written = cmp.Or(r.text(child(document, "name")), written)
		}
	}
	name = loader.NormalizeProjectName(cmp.Or(r.env[consts.ComposeProjectName], written, filepath.Base(details.WorkingDir)))
	return name, label(name), nil
}

// WorkloadName returns the name of a service's workload.
func WorkloadName(service string) string { return label(service) }

// ServiceName returns the name of a workload's Service with the given suffix, such as site or vip.
func ServiceName(workload, suffix string) string { return join(workload, suffix) }
