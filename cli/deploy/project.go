package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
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
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/holtapi"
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
	// HostPaths are the directories of nodes that a Compose project may mount, as in compose.Options.
	HostPaths []string
	// API is the cluster that the project is meant for. If it is nil, the project counts as never deployed.
	API *client.Client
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

// location is the result of looking at a Source's path.
type location struct {
	path string
	// compose is nil for manifests. notes say why a file was not checked for COMPOSE_FILE.
	compose *compose.Options
	notes   []string
}

// Load reads a project. It needs no cluster and no engine.
func Load(ctx context.Context, s Source) (*Project, error) {
	at, err := locate(s)
	if err != nil {
		return nil, err
	}
	if at.compose != nil {
		return loadCompose(ctx, s, *at.compose)
	}
	if len(s.EnvFiles)+len(s.Profiles)+len(s.HostPaths) > 0 {
		return nil, errors.New("--env-file, --profile and --host-path need a Compose file: pass it with -f")
	}
	p, err := loadManifests(s, at.path)
	if err != nil {
		return nil, err
	}
	p.Notes = at.notes
	return p, nil
}

// locate checks the source, and finds out whether it is a Compose project.
func locate(s Source) (at location, err error) {
	for flag, name := range map[string]string{"--name": s.Name, "--namespace": s.Namespace} {
		if name != "" && len(validation.IsDNS1123Label(name)) > 0 {
			return at, fmt.Errorf("%s %.80q: use up to 63 lower-case letters, digits and dashes", flag, name)
		}
	}
	if s.Path != "" && len(s.Files) > 0 {
		return at, errors.New("PATH and -f cannot be used together: pass each Compose file with -f")
	}
	if slices.Contains(s.Files, "-") {
		return at, errors.New("-f cannot read standard input: save the Compose file, and pass its path")
	}
	if at.path, err = filepath.Abs(s.Path); err != nil {
		return at, err
	}
	o := compose.Options{Dir: at.path, Files: s.Files, Profiles: s.Profiles, Env: os.Environ(), Preview: s.Preview, HostPaths: s.HostPaths}
	for _, file := range s.EnvFiles {
		absolute, err := filepath.Abs(file)
		if err != nil {
			return at, err
		}
		o.EnvFiles = append(o.EnvFiles, absolute)
	}
	info, err := os.Stat(at.path)
	if err != nil {
		return at, fmt.Errorf("%w: specify a compose.yaml, its directory, or a directory of manifests", err)
	}
	isCompose := false
	if info.IsDir() {
		// A Compose file that cannot be examined counts as present, so loadCompose reports the problem.
		isCompose, at.notes = compose.Selected(o)
	} else if strings.Contains(info.Name(), "compose") {
		isCompose = true
		o.Files = []string{at.path}
		o.Dir = filepath.Dir(at.path)
	}
	if isCompose {
		at.compose = &o
	}
	return at, nil
}

func loadCompose(ctx context.Context, s Source, o compose.Options) (*Project, error) {
	name := s.Name
	o.ExtraImagePrefix = s.Name
	if s.Name == "" && s.Namespace != "" {
		// If the project were named after the namespace, two projects in one namespace would count as the same project and
		// prune each other. The files may also refer to built images by the project's own name.
		var err error
		if o.ExtraImagePrefix, name, err = compose.Identify(o); err != nil {
			return nil, fmt.Errorf("%w; give the project a name with --name", err)
		}
	}
	o.Name = cmp.Or(s.Namespace, s.Name)
	o.Allow = s.Allow
	if s.API != nil {
		o.Cluster = func(namespace string) (compose.Cluster, error) { return readCluster(ctx, s.API, namespace) }
	}
	c, err := compose.Load(ctx, o)
	if err != nil {
		return nil, err
	}
	return &Project{Notes: c.Notes, name: cmp.Or(name, c.Namespace), named: s.Name != "", preview: s.Preview, allow: s.Allow,
		namespace: c.Namespace, compose: c}, nil
}

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

func nameOfPath(path string) string {
	return strings.Trim(notInName.ReplaceAllString(strings.ToLower(filepath.Base(path)), "-"), "-")
}

func loadManifests(s Source, path string) (*Project, error) {
	name := cmp.Or(s.Name, nameOfPath(path))
	if len(validation.IsDNS1123Label(name)) > 0 {
		return nil, fmt.Errorf("cannot derive a project name from %q: choose one with --name", filepath.Base(path))
	}
	raw, err := manifests.ReadTree(path, holtapi.MaxPlanRequest)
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
	maps.Copy(names, pinned)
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
