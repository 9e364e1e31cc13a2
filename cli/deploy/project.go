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
	// Path is a directory or a file. Empty means the current directory.
	Path string
	// Name and Namespace override the values that come from the files and their directory.
	Name, Namespace string
	// Files, EnvFiles and Profiles work as in docker compose. Paths are relative to the current directory.
	Files, EnvFiles, Profiles []string
	// Allow decides on what a Compose project needs from outside its directory, as in compose.Options. Nil allows nothing.
	Allow func(requests []string) error
	// Preview loads the project only for Print or a dry run, which need less consent.
	Preview bool
}

// Project is the content of a project's files. It can be passed to Run only once.
type Project struct {
	// Notes describe where a Compose file behaves differently in a cluster than in Docker, or which file was not read.
	Notes []string

	name string
	// named is set if the user has chosen the name.
	named bool
	// preview is set if the user was not asked about builds.
	preview bool
	// allow is Source.Allow, for the requests that depend on the engine.
	allow func(requests []string) error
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
		return nil, errors.New("PATH and -f cannot be used together: pass each Compose file with -f")
	}
	path, err := filepath.Abs(s.Path)
	if err != nil {
		return nil, err
	}
	s.EnvFiles = slices.Clone(s.EnvFiles)
	for i, file := range s.EnvFiles {
		s.EnvFiles[i], err = filepath.Abs(file)
		if err != nil {
			return nil, err
		}
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("%w: specify a compose.yaml, its directory, or a directory of manifests", err)
	}
	if !info.IsDir() && strings.Contains(info.Name(), "compose") {
		s.Files = []string{path}
		return loadCompose(ctx, s, filepath.Dir(path))
	}
	var notes []string
	if info.IsDir() {
		// A Compose file that cannot be examined counts as present, so loadCompose reports the problem.
		var selected bool
		selected, notes = compose.Selected(compose.Options{Dir: path, Files: s.Files, EnvFiles: s.EnvFiles, Env: os.Environ()})
		if selected {
			return loadCompose(ctx, s, path)
		}
	}
	if len(s.EnvFiles)+len(s.Profiles) > 0 {
		return nil, errors.New("--env-file and --profile need a Compose file: pass it with -f")
	}
	p, err := loadManifests(s, path)
	if err != nil {
		return nil, err
	}
	p.Notes = notes
	return p, nil
}

func loadCompose(ctx context.Context, s Source, dir string) (*Project, error) {
	o := compose.Options{Dir: dir, Files: s.Files, Profiles: s.Profiles, Name: cmp.Or(s.Namespace, s.Name), Env: os.Environ()}
	o.EnvFiles = s.EnvFiles
	o.Preview = s.Preview
	o.ExtraImagePrefix = s.Name
	if s.Allow != nil {
		o.Allow = askOnce(s.Allow)
	}
	c, err := compose.Load(ctx, o)
	if err != nil {
		return nil, err
	}
	name := cmp.Or(s.Name, c.Namespace)
	if s.Name == "" && s.Namespace != "" {
		// Load the files again for the project's own name. If it were named after the namespace, two projects in one
		// namespace would count as the same project and prune each other.
		o.Name = ""
		own, err := compose.Load(ctx, o)
		if err != nil {
			return nil, fmt.Errorf("%w; give the project a name with --name", err)
		}
		name = own.Namespace
		// The files may refer to built images by that name, so translate them once more now that it is known.
		o.Name = s.Namespace
		o.ExtraImagePrefix = own.Name
		if c, err = compose.Load(ctx, o); err != nil {
			return nil, err
		}
	}
	return &Project{Notes: c.Notes, name: name, named: s.Name != "", preview: s.Preview, allow: s.Allow, namespace: c.Namespace, compose: c}, nil
}

// askOnce leaves out the requests that have been allowed before, because a project may be loaded twice.
func askOnce(allow func([]string) error) func([]string) error {
	var allowed []string
	return func(requests []string) error {
		requests = slices.DeleteFunc(requests, func(request string) bool { return slices.Contains(allowed, request) })
		if len(requests) == 0 {
			return nil
		}
		if err := allow(requests); err != nil {
			return err
		}
		allowed = append(allowed, requests...)
		return nil
	}
}

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

func loadManifests(s Source, path string) (*Project, error) {
	name := cmp.Or(s.Name, strings.Trim(notInName.ReplaceAllString(strings.ToLower(filepath.Base(path)), "-"), "-"))
	if len(validation.IsDNS1123Label(name)) > 0 {
		return nil, fmt.Errorf("cannot derive a project name from %q: choose one with --name", filepath.Base(path))
	}
	raw, err := manifests.ReadTree(path, planapi.MaxRequest)
	if err != nil {
		return nil, fmt.Errorf("reading manifests, because there is no compose.yaml: %w", err)
	}
	if len(raw) == 0 {
		return nil, fmt.Errorf("%s has no compose.yaml, and no objects in .yaml, .yml or .json files: specify another directory", path)
	}
	objects, err := apply.Decode(raw)
	if err != nil {
		return nil, err
	}
	return &Project{name: name, named: s.Name != "", namespace: s.Namespace, manifests: apply.Sorted(objects)}, nil
}

// imageOf returns the name that a built image has, both in the engine and in the cluster.
func (p *Project) imageOf(b compose.Build) images.Reference {
	return images.Reference{Namespace: p.namespace, Name: b.Name, Tag: "latest"}
}

// stages returns the objects, grouped by stage. pinned maps services to images; a Build that is not in it uses its tag.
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
	if err != nil {
		return err
	}
	for _, u := range slices.Concat(stages...) {
		text, err := yaml.Marshal(u)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(out, "---\n%s", text); err != nil {
			return err
		}
	}
	return nil
}
