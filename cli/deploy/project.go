package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/cli/manifests"
	"github.com/holt-project/holt/internal/contract/images"
	"github.com/holt-project/holt/internal/holtapi/planapi"
)

// Source says where a project's files are.
type Source struct {
	// Path is a folder or a file. Empty means the current folder.
	Path string
	// Name and Namespace replace what the files and their folder say.
	Name, Namespace string
	// Files, EnvFiles and Profiles are those of docker compose. Relative paths begin at the current folder.
	Files, EnvFiles, Profiles []string
}

// Project is what the files say. It serves one call of Run.
type Project struct {
	// Notes name what a Compose file does differently in a cluster.
	Notes []string

	name string
	// named is set if the user has chosen the name.
	named bool
	// namespace is empty if the manifests and the context decide.
	namespace string
	compose   *compose.Project // nil for manifests
	manifests []object
}

// Load reads a project. It needs no cluster and no engine.
func Load(ctx context.Context, s Source) (*Project, error) {
	for flag, name := range map[string]string{"--name": s.Name, "--namespace": s.Namespace} {
		if name != "" && len(validation.IsDNS1123Label(name)) > 0 {
			return nil, fmt.Errorf("%s %.80q: use up to 63 lower-case letters, digits and dashes", flag, name)
		}
	}
	if s.Path != "" && len(s.Files) > 0 {
		return nil, errors.New("a PATH and -f exclude each other: give each Compose file with -f")
	}
	path, err := filepath.Abs(s.Path)
	if err != nil {
		return nil, err
	}
	switch info, err := os.Stat(path); {
	case err != nil:
		return nil, fmt.Errorf("%w: name a compose.yaml, its folder, or a folder of manifests", err)
	case !info.IsDir() && strings.Contains(info.Name(), "compose"):
		s.Files = []string{path}
		return loadCompose(ctx, s, filepath.Dir(path))
	case len(s.Files) > 0 || compose.Found(path):
		return loadCompose(ctx, s, path)
	case len(s.EnvFiles)+len(s.Profiles) > 0:
		return nil, errors.New("--env-file and --profile need a Compose file: name it with -f")
	}
	return loadManifests(s, path)
}

func loadCompose(ctx context.Context, s Source, dir string) (*Project, error) {
	o := compose.Options{Dir: dir, Files: s.Files, Profiles: s.Profiles, Name: cmp.Or(s.Namespace, s.Name), Env: os.Environ()}
	for _, file := range s.EnvFiles {
		file, err := filepath.Abs(file)
		if err != nil {
			return nil, err
		}
		o.EnvFiles = append(o.EnvFiles, file)
	}
	c, err := compose.Load(ctx, o)
	if err != nil {
		return nil, err
	}
	name := cmp.Or(s.Name, c.Namespace)
	if s.Name == "" && s.Namespace != "" { // two projects must not become one because they are sent to one namespace
		o.Name = ""
		own, err := compose.Load(ctx, o)
		if err != nil {
			return nil, fmt.Errorf("%w; give the project a name with --name", err)
		}
		name = own.Namespace
	}
	return &Project{Notes: c.Notes, name: name, named: s.Name != "", namespace: c.Namespace, compose: c}, nil
}

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

func loadManifests(s Source, path string) (*Project, error) {
	name := cmp.Or(s.Name, strings.Trim(notInName.ReplaceAllString(strings.ToLower(filepath.Base(path)), "-"), "-"))
	if len(validation.IsDNS1123Label(name)) > 0 {
		return nil, fmt.Errorf("%q gives no name for the project: choose one with --name", filepath.Base(path))
	}
	raw, err := manifests.ReadTree(path, planapi.MaxRequest)
	if err != nil {
		return nil, fmt.Errorf("reading manifests, because there is no compose.yaml: %w", err)
	}
	if len(raw) == 0 {
		return nil, fmt.Errorf("%s has no compose.yaml, and no objects in .yaml, .yml or .json files: name another folder", path)
	}
	objects, err := apply.Decode(raw)
	return &Project{name: name, named: s.Name != "", namespace: s.Namespace, manifests: apply.Sorted(objects)}, err
}

// imageOf names a built image in the engine and in the cluster.
func (p *Project) imageOf(b compose.Build) images.Reference {
	return images.Reference{Namespace: p.namespace, Name: b.Name, Tag: "latest"}
}

// stages returns the objects. pinned has images by service; a Build that it lacks gets its tag.
func (p *Project) stages(pinned map[string]string) ([][]object, error) {
	if p.compose == nil {
		return [][]object{p.manifests}, nil
	}
	names := map[string]string{}
	for _, b := range p.compose.Builds {
		names[b.Service] = cmp.Or(pinned[b.Service], p.imageOf(b).String())
	}
	return p.compose.Stages(names)
}

// Print writes the objects as YAML, without digests and without the label for pruning.
func (p *Project) Print(out io.Writer) error {
	stages, err := p.stages(nil)
	for _, u := range slices.Concat(stages...) {
		text, err := yaml.Marshal(u)
		if err == nil {
			_, err = fmt.Fprintf(out, "---\n%s", text)
		}
		if err != nil {
			return err
		}
	}
	return err
}
