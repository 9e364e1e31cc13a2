package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/holt-project/holt/internal/holtapi"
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
	// ExtraImagePrefix is what the user calls the project, if Name is only its namespace. The default names of built
	// images may begin with either.
	ExtraImagePrefix string
	// Env has the variables of the process, as NAME=VALUE. They win over .env.
	Env []string
	// Allow gets a list of what the project needs from outside its directory and its Git repository, before any of that is
	// read. If it returns an error, Load fails. It is called again if the allowed files need more. Nil allows nothing.
	Allow func(requests []string) error
	// Confirm asks a person at a terminal, and is nil if there is none. It decides what Allow must not.
	Confirm func(question string) error
	// Preview promises that nothing will be built or run. Allow is then asked only about files, and the rest becomes notes.
	Preview bool
	// HostPaths are the directories of nodes that services may mount, each as PATH or NODE:PATH.
	HostPaths []string
	// Cluster describes what is deployed in a namespace. Nil means that nothing is.
	Cluster func(namespace string) (Cluster, error)
	// IsData asks the user whether a mounted directory holds data, as opposed to configuration. Nil means that nobody can be asked.
	IsData func(question string) (bool, error)

	// images has the settings of the services' images, as far as they are known.
	images map[string]holtapi.ImageSettings
	// answers has what IsData has returned, by the source of the mount.
	answers map[string]bool
}

// Found reports whether a directory has a Compose file under one of the usual names.
func Found(dir string) bool { return len(existing(dir, cli.DefaultFileNames...)) > 0 }

// Selected reports whether o.Dir, an absolute path, is a Compose project: it has a Compose file, or COMPOSE_FILE is set.
// It asks for no consent. If it therefore cannot read a file of variables, or fails to, a note says so.
func Selected(o Options) (selected bool, notes []string) {
	if len(o.Files) > 0 || Found(o.Dir) {
		return true, nil
	}
	if list, ok := types.NewMapping(o.Env)[consts.ComposeFilePath]; ok {
		// The shell's variable does not override a directory of manifests that the user has named.
		isCurrentDir := isSameFile(realPath(o.Dir), realPath(absolute(".")))
		return list != "" && isCurrentDir, nil
	}
	const unchecked = "Holt did not look for COMPOSE_FILE in this file, because %v: to deploy a Compose file, pass it with -f"
	r := &report{dir: o.Dir}
	_, envFiles := r.begin(o)
	for _, file := range envFiles {
		at := position{file: file}
		if !r.mayRead(at, file) {
			r.noteAt(at, unchecked, "it leads outside the project")
			continue
		}
		text, err := readText(file)
		if err != nil {
			r.noteAt(at, unchecked, fmt.Errorf("it cannot be read (%w)", err))
		} else if setsComposeFile(text) {
			return true, nil
		}
	}
	return false, r.mergedNotes()
}

// setsComposeFile reports whether a file of variables may set COMPOSE_FILE. An invalid file counts if it contains that name,
// so that Load reports the error.
func setsComposeFile(text string) bool {
	if !strings.Contains(text, consts.ComposeFilePath) {
		return false
	}
	variables, err := dotenv.UnmarshalWithLookup(text, func(string) (string, bool) { return "set", true })
	return err != nil || variables[consts.ComposeFilePath] != ""
}

// Load reads and translates a project. The error has one line for each problem.
func Load(ctx context.Context, o Options) (*Project, error) {
	o.answers = map[string]bool{}
	return loadWith(ctx, o, map[string]bool{})
}

// WithImages translates the project again, now that the settings of its images are known. images has them by service.
func (p *Project) WithImages(ctx context.Context, images map[string]holtapi.ImageSettings) (*Project, error) {
	o := p.options
	o.images = images
	again, err := loadWith(ctx, o, p.allowed)
	if err != nil {
		return nil, err
	}
	if again.Namespace != p.Namespace || !reflect.DeepEqual(again.servicesOfFiles(), p.servicesOfFiles()) {
		return nil, errors.New("the project's services have changed during the deploy: run the command again")
	}
	again.Key = p.Key
	again.Origin = p.Origin
	return again, nil
}

// servicesOfFiles returns Services without what the images' settings decide.
func (p *Project) servicesOfFiles() []Service {
	all := p.Services()
	for i := range all {
		all[i].MustBecomeHealthy = false
	}
	return all
}

func newReport(o Options, allowed map[string]bool) *report {
	return &report{
		dir:     absolute(o.Dir),
		sources: sources{files: map[string]*source{}, env: types.NewMapping(o.Env)},
		consent: consent{preview: o.Preview, shell: types.NewMapping(o.Env), allowed: allowed},
	}
}

// loadWith is Load for a user who has already allowed some requests.
func loadWith(ctx context.Context, o Options, allowed map[string]bool) (*Project, error) {
	for {
		r := newReport(o, allowed)
		p, err := r.attempt(ctx, o)
		if errors.Is(err, errUnanswered) {
			if err := r.askAboutData(o); err != nil {
				return nil, err
			}
			continue
		}
		// The errors of an attempt with requests do not count, because a file that was left out may be their cause.
		if len(r.requests) == 0 || ctx.Err() != nil {
			return p, err
		}
		list := r.lines(slices.Clone(r.requests))
		if o.Allow == nil {
			return nil, fmt.Errorf("the project reaches outside its directory:\n%s", strings.Join(list, "\n"))
		}
		if err := o.Allow(list); err != nil {
			return nil, err
		}
		for _, request := range r.requests {
			allowed[request.text] = true
		}
	}
}

// attempt loads the project with what the user has allowed so far. It returns no project if it has added requests to r.
func (r *report) attempt(ctx context.Context, o Options) (*Project, error) {
	defer r.catchWarnings()()
	// open, translate and explain record their errors in r, and r.err returns them all.
	details := r.open(o)
	if err := r.err(); err != nil {
		return nil, err
	}
	if r.skippedFile {
		return nil, errNotAllowed
	}
	// invalid is an error. It can come with a project, which is then translated only to find more problems.
	model, in, invalid := r.parse(ctx, details, o)
	var p *Project
	if in != nil {
		p = translate(r, in, model, o)
	}
	// Prefer the translation's errors. It reports every undefined reference with its line, and compose-go only the first.
	if invalid != nil && len(r.rejections) == 0 {
		r.explain(invalid)
	}
	if in == nil { // a variable that is not set is often the cause
		r.notesAsErrors()
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := r.err(); err != nil {
		return nil, err
	}
	if len(r.requests) > 0 {
		return nil, errNotAllowed
	}
	if len(r.questions) > 0 {
		return nil, errUnanswered
	}
	p.Notes = r.mergedNotes()
	p.Dir = details.WorkingDir
	p.Inputs = inputsOf(o, details, r.envFiles(o))
	p.options = o
	p.allowed = r.allowed
	return p, nil
}

// begin sets the boundary. It returns the Compose files that the user has named, and the files of variables.
func (r *report) begin(o Options) (files, envFiles []string) {
	files = inDirectory(r.dir, o.Files...)
	home := r.dir
	if len(files) > 0 {
		home = filepath.Dir(files[0])
	}
	r.boundary = newBoundary(home)
	r.choose(home, slices.Concat(files, inDirectory(r.dir, o.EnvFiles...)))
	return files, r.envFiles(o)
}

// envFiles returns the files of variables that the user has named, or else the .env beside the first Compose file that they have.
func (r *report) envFiles(o Options) []string {
	switch {
	case len(o.EnvFiles) > 0:
		return inDirectory(r.dir, o.EnvFiles...)
	case len(o.Files) > 0:
		return existing(filepath.Dir(inDirectory(r.dir, o.Files[0])[0]), ".env")
	}
	return existing(r.dir, ".env")
}

// open reads the variables and the Compose files.
func (r *report) open(o Options) types.ConfigDetails {
	files, envFiles := r.begin(o)
	variables := types.Mapping{}
	listedIn := "" // the file of variables whose COMPOSE_FILE chooses the Compose files
	for _, file := range envFiles {
		before := variables[consts.ComposeFilePath]
		r.readVariables(position{file: file}, types.EnvFile{Path: file, Required: true}, variables)
		if variables[consts.ComposeFilePath] != before {
			listedIn = file
		}
	}
	_, isSetInShell := r.shell[consts.ComposeFilePath]
	if isSetInShell || len(files) > 0 {
		listedIn = ""
	}
	r.env.Merge(variables)
	if len(files) == 0 {
		files = r.search()
		r.noteUnreadDotEnv(o, files)
	}
	details := types.ConfigDetails{Environment: r.env}
	for _, file := range files {
		details.WorkingDir = filepath.Dir(files[0])
		if s := r.addLayer(position{file: cmp.Or(listedIn, file)}, file, details.WorkingDir); s != nil {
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
		separator := r.env[consts.ComposePathSeparator]
		files := inDirectory(r.dir, strings.Split(list, cmp.Or(separator, string(os.PathListSeparator)))...)
		// Only the user's shell can move the boundary. The project's own .env cannot.
		if list == r.shell[consts.ComposeFilePath] && separator == r.shell[consts.ComposePathSeparator] {
			r.boundary = newBoundary(filepath.Dir(files[0]))
			r.choose(filepath.Dir(files[0]), files)
		}
		return files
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

// noteUnreadDotEnv points out the .env beside a Compose file that COMPOSE_FILE has chosen in another directory. Docker reads it too,
// but its values could give a project that is already deployed another name or other passwords.
func (r *report) noteUnreadDotEnv(o Options, files []string) {
	if len(o.EnvFiles) > 0 || len(files) == 0 || isSameFile(realPath(filepath.Dir(files[0])), realPath(r.dir)) {
		return
	}
	for _, file := range existing(filepath.Dir(files[0]), ".env") {
		r.noteAt(position{file, 1}, "this file is ignored, because COMPOSE_FILE leads here from another directory: to use it, pass it with --env-file")
	}
}

// profiles returns the profiles that the flags select, or else those of COMPOSE_PROFILES.
func (r *report) profiles(o Options) []string {
	listed := strings.Fields(strings.ReplaceAll(r.env[consts.ComposeProfiles], ",", " "))
	if len(o.Profiles) == 0 {
		return listed
	}
	for _, profile := range listed {
		if !slices.Contains(o.Profiles, profile) && !slices.Contains(o.Profiles, "*") {
			r.noteAboutAt(position{r.main, 1}, informative, profile,
				"--profile replaces COMPOSE_PROFILES, so these profiles are not selected: %s; to deploy them too, add them with --profile")
		}
	}
	return o.Profiles
}

// parse returns the merged files as a tree and as a project. For an inconsistent project, it returns the project and an error.
func (r *report) parse(ctx context.Context, details types.ConfigDetails, o Options) (model map[string]any, in *types.Project, err error) {
	defer func() {
		if cause := recover(); cause != nil { // compose-go asserts some types before it validates them
			in = nil
			err = fmt.Errorf("a value has the wrong type (%v)", cause)
		}
	}()
	name := cmp.Or(o.Name, details.Environment[consts.ComposeProjectName])
	profiles := r.profiles(o)
	options := func(l *loader.Options) {
		l.SetProjectName(cmp.Or(name, loader.NormalizeProjectName(filepath.Base(details.WorkingDir))), name != "")
		l.Profiles = profiles
		l.SkipResolveEnvironment = true
		l.SkipResolveLabels = true
		l.Interpolate.Substitute = func(text string, lookup template.Mapping) (string, error) {
			return template.Substitute(text, r.watch(lookup))
		}
	}
	// Each load needs its own check, because it sets COMPOSE_PROJECT_NAME, which can change the paths of the next one.
	if !r.mayLoad(ctx, details, options) {
		return nil, nil, errNotAllowed
	}
	if model, err = loader.LoadModelWithContext(ctx, details, options); err != nil {
		return nil, nil, err
	}
	if !r.mayLoad(ctx, details, options) {
		return nil, nil, errNotAllowed
	}
	in, err = loader.LoadWithContext(ctx, details, options)
	if err != nil && r.mayLoad(ctx, details, options) {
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
