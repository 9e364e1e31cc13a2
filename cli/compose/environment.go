package compose

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// environment finds the variables, which secretValues puts into a Secret. That includes those that are typed in a Compose file,
// because people type passwords there too.
func (s *service) environment() {
	s.env = s.variables()
	for _, name := range sorted(s.env) {
		value := s.env[name]
		at := s.at("environment", name)
		if _, own := s.Environment[name]; !own {
			at = s.at("env_file", name)
		}
		// An invalid name or value makes Load fail in the end. Continue, to report the other variables too.
		at.valid(name, validation.IsRelaxedEnvVarName, "use only letters, digits and underscores in the name")
		if strings.HasPrefix(name, composepod.ArgumentPrefix) {
			at.reject("Holt uses the names that begin with %s: rename the variable", composepod.ArgumentPrefix)
		}
		if !utf8.ValidString(value) {
			at.reject("the value is not in UTF-8: save its file as UTF-8")
		}
		noteChangedSpelling(at, value)
		s.remember(at, name+"="+value)
	}
}

// variables merges env_file and environment. The files may refer to the variables of environment, which win.
func (s *service) variables() types.Mapping {
	variables := s.Environment.ToMapping()
	s.t.usePassedVariables(s.at("environment"), variables)
	for _, file := range s.EnvFiles {
		s.t.readVariables(s.at("env_file").item(filepath.Base(file.Path)).find().position, file, variables)
	}
	maps.Copy(variables, s.Environment.ToMapping())
	for name, value := range s.Environment {
		if name == consts.Extensions {
			s.at("environment").reject("a name that begins with x- counts as an extension: write the variables as a list of NAME=VALUE")
		} else if value == nil {
			delete(variables, name) // as in Docker, because neither the shell nor .env sets it
		}
	}
	return variables
}

func noteChangedSpelling(at key, value string) {
	n := at.typedNode()
	if n != nil && n.Value != value && slices.Contains([]string{"!!int", "!!float", "!!timestamp"}, n.Tag) {
		at.note("YAML reads the value as a number or a date, which changes its text: put it in quotes")
	}
}
