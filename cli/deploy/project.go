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
	"github.com/holt-project/holt/cli/imagebuild"
	"github.com/holt-project/holt/cli/manifests"
	"github.com/holt-project/holt/internal/client"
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
	// IsData and Confirm are as in compose.Options.
	IsData  func(question string) (bool, error)
	Confirm func(question string) error
	// Switch makes a Compose project forget the files, profiles and host paths that it remembers, and use those of this Source.
	Switch bool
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

	name   string
	source Source
	// dir is the directory of the first Compose file, or the path of the manifests.
	dir string
	// recalled has the note about what was taken from the record, if anything.
	recalled []string
	// sources is nil for manifests.
	sources *compose.Inputs
	// reader has what loading has read from the cluster. It may be nil.
	reader *reader
	// namespace is empty if the manifests and the context decide.
	namespace string
	compose   *compose.Project // nil for manifests
	manifests []object
}

// location is the result of looking at a Source's path.
type location struct {
	path      string
	isCompose bool
	options   compose.Options
	// notes say why a file was not checked for COMPOSE_FILE.
	notes []string
}

// Load reads a project. It needs no engine, and no cluster either. With s.API, it uses the files that the project remembers.
func Load(ctx context.Context, s Source) (*Project, error) {
	if s.Allow == nil {
		s.Allow = func(requests []string) error { return errors.New(requests[0]) }
	}
	at, err := locate(s)
	if err != nil {
		return nil, err
	}
	p := &Project{source: s}
	if s.API != nil {
		p.reader = newReader(s.API)
		if err := p.recall(ctx, &at); err != nil {
			return nil, err
		}
	}
	if at.isCompose {
		return p, p.loadCompose(ctx, at.options)
	}
	if len(s.EnvFiles)+len(s.Profiles)+len(s.HostPaths) > 0 {
		return nil, errors.New("--env-file, --profile and --host-path need a Compose file: pass it with -f")
	}
	p.Notes = at.notes
	return p, p.loadManifests(at.path)
}

// recall completes a location from the record of the Compose project that it leads to. If there is no such record, or it cannot be
// found, loading or deploying reports what matters.
func (p *Project) recall(ctx context.Context, at *location) error {
	name := cmp.Or(p.source.Name, nameOfPath(at.path))
	if at.isCompose && p.source.Name == "" {
		_, name, _ = compose.Identify(at.options)
	}
	if name == "" || p.source.Switch {
		return nil
	}
	c, err := p.reader.findRecord(ctx, name, cmp.Or(p.source.Namespace, name))
	if err != nil || c.sources == nil {
		return nil
	}
	remembered := c.sources
	if !at.isCompose { // its Compose file may have an unusual name
		if len(remembered.Files) == 0 {
			return nil
		}
		if _, err := os.Stat(filepath.Join(at.path, filepath.Base(remembered.Files[0]))); err != nil {
			return nil
		}
		at.isCompose = true
	}
	note, err := remembered.Recall(&at.options)
	if note != "" {
		p.recalled = []string{note}
	}
	return err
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
	o := compose.Options{Dir: at.path, Files: s.Files, Profiles: slices.Clone(s.Profiles), Env: os.Environ(), Preview: s.Preview,
		HostPaths: slices.Clone(s.HostPaths), Allow: s.Allow, IsData: s.IsData, Confirm: s.Confirm}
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
	if info.IsDir() {
		// A Compose file that cannot be examined counts as present, so loadCompose reports the problem.
		at.isCompose, at.notes = compose.Selected(o)
	} else if strings.Contains(info.Name(), "compose") {
		at.isCompose = true
		o.Files = []string{at.path}
		o.Dir = filepath.Dir(at.path)
	}
	at.options = o
	return at, nil
}

func (p *Project) loadCompose(ctx context.Context, o compose.Options) (err error) {
	s := p.source
	p.name = s.Name
	o.ExtraImagePrefix = s.Name
	if s.Name == "" && s.Namespace != "" {
		// If the project were named after the namespace, two projects in one namespace would count as the same project and
		// prune each other. The files may also refer to built images by the project's own name.
		if o.ExtraImagePrefix, p.name, err = compose.Identify(o); err != nil {
			return fmt.Errorf("%w; give the project a name with --name", err)
		}
	}
	o.Name = cmp.Or(s.Namespace, s.Name)
	if p.reader != nil {
		o.Cluster = func(namespace string) (compose.Cluster, error) {
			return p.reader.composeCluster(ctx, newRecord(namespace, cmp.Or(p.name, namespace)))
		}
	}
	if p.compose, err = compose.Load(ctx, o); err != nil {
		return err
	}
	p.Notes = slices.Concat(p.recalled, p.compose.Notes)
	p.name = cmp.Or(p.name, p.compose.Namespace)
	p.namespace = p.compose.Namespace
	p.dir = p.compose.Dir
	p.sources = p.compose.Inputs
	if s.Name == "" {
		p.sources.Name = cmp.Or(o.ExtraImagePrefix, p.compose.Name)
	}
	return nil
}

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

func nameOfPath(path string) string {
	return strings.Trim(notInName.ReplaceAllString(strings.ToLower(filepath.Base(path)), "-"), "-")
}

func (p *Project) loadManifests(path string) error {
	p.name = cmp.Or(p.source.Name, nameOfPath(path))
	if len(validation.IsDNS1123Label(p.name)) > 0 {
		return fmt.Errorf("cannot derive a project name from %q: choose one with --name", filepath.Base(path))
	}
	raw, err := manifests.ReadTree(path, holtapi.MaxPlanRequest)
	if err != nil {
		return fmt.Errorf("reading manifests, because there is no compose.yaml: %w", err)
	}
	if len(raw) == 0 {
		return fmt.Errorf("%s has no compose.yaml, and no objects in .yaml, .yml or .json files: specify another directory", path)
	}
	objects, err := apply.Decode(raw)
	p.manifests = apply.Sorted(objects)
	p.namespace = p.source.Namespace
	p.dir = path
	return err
}

// stages returns the objects, grouped by stage. pinned maps services to images; a Build that is not in it is added with its tag.
func (p *Project) stages(pinned map[string]string) ([][]object, error) {
	if p.compose == nil {
		return [][]object{p.manifests}, nil
	}
	for _, b := range p.compose.Builds {
		pinned[b.Service] = cmp.Or(pinned[b.Service], imagebuild.Name(p.compose, b).String())
	}
	return p.compose.Stages(pinned)
}

// Print writes the objects as YAML, without digests and without the label for pruning.
func (p *Project) Print(out io.Writer) error {
	stages, err := p.stages(map[string]string{})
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

// follow fails if the files are not those of the project that before describes, unless the user means that.
func (p *Project) follow(before *compose.Inputs) error {
	if before == nil || p.source.Switch {
		return nil
	}
	if p.sources != nil {
		p.sources.Name = cmp.Or(p.sources.Name, before.Name)
		if before.Name != "" && before.Name != p.sources.Name {
			return fmt.Errorf("the project %s belongs to the Compose project %.80q, not to %q: choose another name with --name, "+
				"or add --switch-files if they are the same", p.name, before.Name, p.sources.Name)
		}
	}
	return before.CheckSwitch(p.name, p.sources, p.source.Confirm)
}
