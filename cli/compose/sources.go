package compose

import (
	"cmp"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/format"
	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/tree"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"github.com/holt-project/holt/internal/yamlfile"
)

// sources are the Compose files as the user wrote them.
type sources struct {
	env    types.Mapping
	main   string
	files  map[string]*source // by path
	layers []*source          // a later file overrides an earlier file; files that are used only through extends are not listed
}

type source struct {
	path, text string
	home       string // the directory in which its relative paths begin
	documents  []*yaml.Node
	isLayer    bool
}

// addLayer reads a file with the files that it includes. from is the line that names the file.
func (r *report) addLayer(from position, path, home string) *source {
	s := r.read(from, path, home)
	if s == nil || s.isLayer {
		return s
	}
	s.isLayer = true
	for _, document := range s.documents {
		if n := cmp.Or(child(document, "services"), document); n.Kind != yaml.MappingNode && n.Tag != "!reset" {
			r.rejectAt(position{path, n.Line}, "expected a YAML mapping here: add one, or remove the empty services key or the trailing \"---\"")
		}
		r.checkSpelling(s, document, "")
		for _, include := range items(child(document, "include")) {
			r.include(s, include)
		}
	}
	r.layers = append(r.layers, s)
	return s
}

func (r *report) include(s *source, include *yaml.Node) {
	home := r.pathIn(s, child(include, "project_directory"))
	for _, name := range items(cmp.Or(child(include, "path"), include)) {
		if path := r.localFile(s, name); path != "" {
			home = cmp.Or(home, filepath.Dir(path))
			r.addLayer(position{s.path, name.Line}, path, home)
		}
	}
}

// read parses a file, and the files that its services extend. It returns nil after an error or a request. Both are
// recorded in r and end the attempt, so the result for an extended file needs no check.
func (r *report) read(from position, path, home string) *source {
	if s := r.files[path]; s != nil {
		return s
	}
	if !r.mayRead(from, path) {
		return nil
	}
	text, err := readText(path)
	if err != nil {
		r.unreadable(from, path, err)
		return nil
	}
	s := &source{path: path, text: text, home: home}
	if s.documents, err = parseYAML(text); err != nil {
		r.invalidYAML(path, err)
		return nil
	}
	r.files[path] = s
	for _, document := range s.documents {
		for _, service := range entries(child(document, "services")) {
			name := child(child(service.value, "extends"), "file")
			if base := r.localFile(s, name); base != "" {
				r.read(position{s.path, name.Line}, base, filepath.Dir(base))
			}
		}
	}
	return s
}

func (r *report) invalidYAML(path string, err error) {
	line, reason := cutLine(yamlfile.Explain(err).Error())
	r.rejectAt(position{path, line}, "%s", reason)
}

func parseYAML(text string) (documents []*yaml.Node, err error) {
	decoder := yaml.NewDecoder(strings.NewReader(text))
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return documents, nil
		}
		if err != nil {
			return nil, err
		}
		// Decoding rejects anchors that contain themselves or expand excessively, so later walks over the nodes terminate.
		if err := document.Decode(new(any)); err != nil {
			return nil, err
		}
		documents = append(documents, document.Content[0])
	}
}

// localFile is pathIn, but rejects a URL.
func (r *report) localFile(s *source, name *yaml.Node) string {
	if isRemote(r.text(name)) {
		r.rejectAt(position{s.path, name.Line}, "Holt does not read remote Compose files: download the file, and use its path")
		return ""
	}
	return r.pathIn(s, name)
}

func isRemote(path string) bool {
	return strings.Contains(path, "://") || strings.HasPrefix(path, "git@") || strings.HasPrefix(path, "github.com/")
}

// pathIn returns the path that a node of a file names, or "" if that is not known.
func (all *sources) pathIn(s *source, name *yaml.Node) string {
	if path := all.text(name); path != "" {
		return inDirectory(s.home, path)[0]
	}
	return ""
}

// text interpolates a scalar. It returns "" if a variable is missing, which the .env of an included project may still set.
func (all *sources) text(n *yaml.Node) string {
	if n == nil {
		return ""
	}
	const missing = "\x00"
	text, err := template.SubstituteWithOptions(n.Value, all.env.Resolve, template.WithoutLogging,
		template.WithReplacementFunction(func(s string, m template.Mapping, c *template.Config) (string, error) {
			value, applied, err := template.DefaultReplacementAppliedFunc(s, m, c)
			if !applied {
				value = missing
			}
			return value, err
		}))
	if err != nil || strings.Contains(text, missing) {
		return ""
	}
	return text
}

// checkSpelling reports all unknown keys and malformed short forms. compose-go stops at the first, and gives no line number.
func (r *report) checkSpelling(s *source, n *yaml.Node, pattern tree.Path) {
	if n.Kind == yaml.SequenceNode {
		for _, item := range items(n) {
			r.checkShortForm(s, item, pattern)
			r.checkSpelling(s, item, pattern.Next(tree.PathMatchList))
		}
	}
	for _, e := range entries(n) {
		if next := schemaKey(pattern, e.key.Value); next != "" {
			r.checkSpelling(s, e.value, next)
		} else if hasKeys(pattern) && !strings.HasPrefix(e.key.Value, "x-") {
			advice := "check its spelling and its indentation"
			if pattern == "" && cmp.Or(child(e.value, "image"), child(e.value, "build")) != nil { // Compose's first format
				advice = `put the service under a top-level "services" key`
			}
			r.rejectAt(position{s.path, e.key.Line}, "Compose has no key %.80q here: %s", e.key.Value, advice)
		}
	}
}

// checkShortForm records an error if a port or a volume in the short syntax cannot be parsed.
func (r *report) checkShortForm(s *source, item *yaml.Node, list tree.Path) {
	text := r.text(item)
	at := position{s.path, item.Line}
	switch {
	case text == "":
	case list == "services.*.ports":
		if _, err := types.ParsePortConfig(text); err != nil {
			r.rejectAt(at, `%v: write a port as "8080:80" or "53:53/udp"`, err)
		}
	case list == "services.*.volumes":
		volume, err := format.ParseVolume(text)
		if err != nil {
			r.rejectAt(at, "%v: write a volume as SOURCE:/TARGET or SOURCE:/TARGET:ro", err)
			return
		}
		_, options, _ := strings.Cut(text, ":"+volume.Target+":")
		r.checkMountOptions(at, options)
	}
}

// mountOptions are the options that Compose defines for a volume in the short syntax.
var mountOptions = append([]string{"ro", "rw", "nocopy", "z", "Z", "cached", "delegated", "consistent"}, format.Propagations...)

// checkMountOptions notes the options that compose-go drops in silence. A misspelled "ro" leaves the mount writable.
func (r *report) checkMountOptions(at position, options string) {
	for option := range strings.SplitSeq(options, ",") {
		if option != "" && !slices.Contains(mountOptions, option) {
			r.noteAboutAt(at, risky, option, "Holt ignores these mount options, as Docker Compose does: %s; write ro for a read-only mount")
		}
	}
}

// schemaKey returns the schema's pattern for a key of a mapping, or "".
func schemaKey(parent tree.Path, name string) tree.Path {
	for _, next := range []tree.Path{parent.Next(name), parent.Next(tree.PathMatchAll)} {
		if _, ok := slices.BinarySearch(schema.AttributePaths(), next); ok {
			return next
		}
	}
	return ""
}

// hasKeys reports whether the schema lists the keys of a mapping.
func hasKeys(pattern tree.Path) bool {
	return pattern == "" || slices.ContainsFunc(schema.AttributePaths(), func(p tree.Path) bool { return p.Parent() == pattern })
}
