package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
)

// Options select a project, as the flags of docker compose do.
type Options struct {
	// Dir is searched if no file is given. Relative paths in Files and EnvFiles begin there. The default is the current directory.
	Dir string
	// Files replaces the search. The directory of the first file is the project's directory.
	Files []string
	// EnvFiles replaces .env.
	EnvFiles []string
	Profiles []string
	// Name replaces the project's name, which becomes the namespace.
	Name string
	// Env has the variables of the process, as NAME=VALUE. They win over .env.
	Env []string
}

// Found reports whether a directory has a Compose file under one of the usual names.
func Found(dir string) bool { return len(existing(dir, cli.DefaultFileNames...)) > 0 }

// Load reads and translates a project. The error has one line for each problem.
func Load(ctx context.Context, o Options) (*Project, error) {
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, err
	}
	r := &report{dir: dir, sources: sources{files: map[string]*source{}, env: types.NewMapping(o.Env)}}
	defer r.catchWarnings()()
	// open, translate and explain record their errors in r, and r.err returns them all.
	details := r.open(o)
	if err := r.err(); err != nil {
		return nil, err
	}
	// invalid is an error. It can come with a project, which is then translated only to find more problems.
	model, in, invalid := parse(ctx, details, o)
	var p *Project
	if in != nil {
		p = translate(r, in, model)
	}
	// Prefer the translation's errors. It reports every undefined reference with its line, and compose-go only the first.
	if invalid != nil && len(r.rejections) == 0 {
		r.explain(invalid)
	}
	if in == nil { // a variable that is not set is often the cause
		r.rejections = append(r.rejections, r.notes...)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := r.err(); err != nil {
		return nil, err
	}
	p.Notes = r.lines(r.notes)
	return p, nil
}

// open reads the variables and the Compose files.
func (r *report) open(o Options) types.ConfigDetails {
	files := inDirectory(r.dir, o.Files...)
	home := r.dir
	if len(files) > 0 {
		home = filepath.Dir(files[0])
	}
	envFiles := inDirectory(r.dir, o.EnvFiles...)
	if len(envFiles) == 0 {
		envFiles = existing(home, ".env")
	}
	variables := types.Mapping{}
	for _, file := range envFiles {
		r.readVariables(position{file: file}, types.EnvFile{Path: file, Required: true}, variables)
	}
	r.env.Merge(variables)
	if len(files) == 0 {
		files = r.search()
	}
	details := types.ConfigDetails{Environment: r.env}
	for _, file := range files {
		details.WorkingDir = filepath.Dir(files[0])
		if s := r.addLayer(position{file: file}, file, details.WorkingDir); s != nil {
			details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: file, Content: []byte(s.text)})
			r.main = cmp.Or(r.main, file)
		}
	}
	return details
}

// search finds the Compose file and its override file. Unlike Docker it does not look in parent directories, which may
// hold another project.
func (r *report) search() []string {
	if list := r.env[consts.ComposeFilePath]; list != "" {
		return inDirectory(r.dir, strings.Split(list, cmp.Or(r.env[consts.ComposePathSeparator], string(os.PathListSeparator)))...)
	}
	if !Found(r.dir) {
		r.rejectAt(position{file: r.dir}, "%s has no compose.yaml or docker-compose.yml: pass the file with -f", r.dir)
		return nil
	}
	var files []string
	for _, names := range [][]string{cli.DefaultFileNames, cli.DefaultOverrideFileNames} {
		if found := existing(r.dir, names...); len(found) > 0 {
			files = append(files, found[0])
			for _, other := range found[1:] {
				r.noteAt(position{other, 1}, "this file is ignored because %s takes precedence", filepath.Base(found[0]))
			}
		}
	}
	return files
}

// parse returns the merged files as a tree and as a project. For an inconsistent project, it returns the project and an error.
func parse(ctx context.Context, details types.ConfigDetails, o Options) (model map[string]any, in *types.Project, err error) {
	defer func() {
		if cause := recover(); cause != nil { // compose-go asserts some types before it validates them
			in = nil
			err = fmt.Errorf("a value has the wrong type (%v)", cause)
		}
	}()
	name := cmp.Or(o.Name, details.Environment[consts.ComposeProjectName])
	if len(o.Profiles) == 0 {
		o.Profiles = strings.Fields(strings.ReplaceAll(details.Environment[consts.ComposeProfiles], ",", " "))
	}
	options := func(l *loader.Options) {
		l.SetProjectName(cmp.Or(name, loader.NormalizeProjectName(filepath.Base(details.WorkingDir))), name != "")
		l.Profiles = o.Profiles
		l.SkipResolveEnvironment = true
		l.SkipResolveLabels = true
	}
	if model, err = loader.LoadModelWithContext(ctx, details, options); err != nil {
		return nil, nil, err
	}
	if in, err = loader.LoadWithContext(ctx, details, options); err != nil {
		// Keep the first error, and load again without the check, so that the translation can report problems with their
		// lines. If this fails too, in is nil.
		in, _ = loader.LoadWithContext(ctx, details, options, func(l *loader.Options) { l.SkipConsistencyCheck = true })
	}
	return model, in, err
}

func inDirectory(dir string, paths ...string) []string {
	paths = slices.Clone(paths)
	for i, path := range paths {
		if !filepath.IsAbs(path) {
			paths[i] = filepath.Join(dir, path)
		}
	}
	return paths
}

// existing returns the paths of those names that exist as files in dir. It includes files that cannot be examined, so that
// the attempt to read them reports the cause.
// It returns nothing if dir itself cannot be examined.
func existing(dir string, names ...string) []string {
	if info, err := os.Stat(cmp.Or(dir, ".")); err != nil || !info.IsDir() {
		return nil
	}
	return slices.DeleteFunc(inDirectory(dir, names...), func(path string) bool {
		info, err := os.Stat(path)
		return errors.Is(err, os.ErrNotExist) || (err == nil && info.IsDir())
	})
}

func sorted[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
