package structure

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

const (
	readme       = "README.md"
	manual       = "docs/README.md"
	changelog    = "CHANGELOG.md"
	dependencies = "docs/develop/dependencies.md"
)

var documentRules = []rule{
	{
		name: "go install accepts go.mod",
		why:  "go install MODULE@VERSION refuses a go.mod with replace or exclude. Require a version that works instead.",
		check: func(tr *tree) []string {
			return regexp.MustCompile(`(?m)^(replace|exclude)\b.*`).FindAllString(tr.read("go.mod"), -1)
		},
		sample: map[string]string{
			"go.mod":     "module " + modulePath + "\nexclude a v1.0.0\nreplace b => ./b\n",
			"e2e/go.mod": "module x\nreplace c => ./c\n",
		},
		want: []string{"exclude a v1.0.0", "replace b => ./b"},
	},
	{
		name: "every dependency has its reason",
		why: "a dependency is code that we answer for. " + dependencies + " has a table row for each direct one of every go.mod here, " +
			"starting with the module in backticks: what it is for, and why this one. A row whose module has gone goes too.",
		check: dependencyReasons,
		sample: map[string]string{
			"go.mod": "module " + modulePath + "\n\nrequire example.org/one v1.0.0\n\nrequire (\n\texample.org/two/v2 v2.0.0\n" +
				"\texample.org/three v1.0.0 // indirect\n\texample.org/lint v1.0.0 // indirect\n)\n\ntool example.org/lint/cmd/lint\n",
			"e2e/x/go.mod": "module x\n\nrequire example.org/four v1.0.0\n",
			dependencies:   "| module | for |\n|---|---|\n| `example.org/one` | it |\n| `example.org/two` | it |\n",
		},
		want: []string{
			"docs/develop/dependencies.md: `example.org/two` is required by no go.mod",
			"e2e/x/go.mod: example.org/four has no row in docs/develop/dependencies.md",
			"go.mod: example.org/lint/cmd/lint has no row in docs/develop/dependencies.md",
			"go.mod: example.org/two/v2 has no row in docs/develop/dependencies.md",
		},
	},
	{
		name: "pages name what is there",
		why: "a newcomer types what a page says. Every path in a Markdown file (in backticks, as a link, or in a command), " +
			"every Go file, every test and every make target exists; bin/ is what the build makes. Correct whichever is wrong.",
		check: pageReferences,
		sample: map[string]string{
			"Makefile":      "build: shim\n\tgo build\nshim images:\n\ttrue\n.PHONY: build\n",
			"docs/a.md":     "[up](../README.md), [wrong](README.md), `Never`, `layers/`, `e2e/run.go`, `e2e/*.go`, `e2e/NAME.go`.\n",
			"e2e/DESIGN.md": "`run.go`, `gone.go`, `TestRun`, `TestGone`, `e2e/*.txt`, `make dive`.\n",
			"e2e/run.go":    source("func TestRun() {}"),
			"README.md": "See [a](docs/a.md), [b](docs/b.md#part), [web](https://example.org/docs/c.md), [top](#top).\n" +
				"`docs/`, `e2e/none/`, `shared/`, `k8s.io/api`, `/etc/holt/x`, `--images bin/images`, `e2e` and `LICENSE`, `Makefile`.\n" +
				"```sh\nmake build images  # and make away\nmake fly\nbin/holt up\nkubectl apply -f e2e/gone.yaml\n" +
				"kubectl get deployment/web\ncurl http://host/\n```\n`make shim` makes it; `make swim` does not. We make mistakes.\n",
		},
		want: []string{
			"README.md:11: the Makefile has no target swim",
			"README.md:1: docs/b.md does not exist",
			"README.md:2: LICENSE does not exist",
			"README.md:2: e2e/none/ does not exist",
			"README.md:2: shared/ does not exist",
			"README.md:5: the Makefile has no target fly",
			"README.md:7: e2e/gone.yaml does not exist",
			"docs/a.md:1: docs/README.md does not exist",
			"e2e/DESIGN.md:1: TestGone does not exist",
			"e2e/DESIGN.md:1: e2e/*.txt does not exist",
			"e2e/DESIGN.md:1: gone.go does not exist",
			"e2e/DESIGN.md:1: the Makefile has no target dive",
		},
	},
	{
		name:  "every page can be found",
		why:   "nobody reads or updates a page without a link. docs/README.md links each page of docs/, and docs/develop/design.md each DESIGN.md.",
		check: unlinkedPages,
		sample: map[string]string{
			"README.md": "[manual](docs/README.md)", "docs/README.md": "[design](develop/design.md)", "docs/develop/design.md": "[a](../../a/DESIGN.md)",
			"docs/lost.md": "", "a/DESIGN.md": "", "b/DESIGN.md": "",
		},
		want: []string{"b/DESIGN.md: docs/develop/design.md has no link to it", "docs/lost.md: docs/README.md has no link to it"},
	},
	{
		name: "the manual names no release",
		why: "the manual describes the present. Put what a user must do about a change into " + changelog + ". If a pod or stored data " +
			"from a release still behaves differently, add the phrase that says so to releasePhrases.",
		check: releaseMentions,
		sample: map[string]string{
			changelog:                  "# Changelog\n## v0.5.0 (unreleased)\n## v0.3.0\nUnlike v0.2.0.\n## v0.2.0\n",
			"README.md":                "New in v0.5.0.\n",
			"a/DESIGN.md":              "It reads the data of v0.2.0.\n",
			"docs/a.md":                "It needs restic v0.18.1, not v0.3.01.\nServers of v0.3.0 ignore it.\n",
			"docs/operate/upgrade.md":  "Upgrade to v0.3.0 first.\n",
			"docs/operate/history.md":  "Changes that v0.3.0 recorded have no user.\nv0.3.0 rejects the parameter.\n",
			"docs/operate/registry.md": "All files are encrypted.\n",
		},
		want: []string{
			"README.md:1: names v0.5.0",
			"docs/a.md:2: names v0.3.0",
			"docs/operate/history.md:2: names v0.3.0",
			`docs/operate/registry.md: does not say "files from Holt v0.3.0"; remove that from releasePhrases`,
		},
	},
}

// pagesAboutReleases may name any release.
var pagesAboutReleases = []string{
	changelog,
	"docs/operate/upgrade.md",
	"docs/develop/testing.md",          // the tests that run released binaries
	"docs/develop/benchmark-method.md", // a release is the baseline of a measurement
	"docs/reference/benchmarks.md",     // the same
	"docs/reference/conformance.md",    // the release on which a program was tried
	"docs/reference/cli.md",            // generated from the help texts, which the package cli owns
	dependencies,                       // the versions of other modules look like Holt's
}

// releasePhrases are the places where another page names a release, because a pod or stored data from it behaves differently.
var releasePhrases = map[string][]string{
	"SECURITY.md":                     {"ever ran v0.2.0"},
	"docs/operate/access.md":          {"ever ran v0.2.0"},
	"docs/operate/history.md":         {"Changes that v0.3.0 recorded"},
	"docs/operate/registry.md":        {"files from Holt v0.3.0"},
	"docs/operate/troubleshooting.md": {"a shim of v0.3.0"},
	"docs/operate/backups.md":         {"started by v0.3.0"},
	"docs/workloads/compose.md":       {"If v0.4.0 has deployed", "container that v0.3.0 deployed"},
	"docs/reference/compose-keys.md":  {"you or v0.3.0 created"},
}

var (
	releaseHeading = regexp.MustCompile(`(?m)^## (v\d+\.\d+\.\d+)`)
	versionNumber  = regexp.MustCompile(`\bv\d+\.\d+\.\d+`)
)

// releaseMentions checks the pages in docs/ and at the root. A version counts as a release if the changelog has a section for it.
func releaseMentions(tr *tree) []string {
	isRelease := map[string]bool{}
	for _, match := range releaseHeading.FindAllStringSubmatch(tr.read(changelog), -1) {
		isRelease[match[1]] = true
	}
	var out []string
	for _, page := range tr.pages {
		inManual := below(page, "docs") || path.Dir(page) == "."
		if !inManual || slices.Contains(pagesAboutReleases, page) {
			continue
		}
		text := tr.read(page)
		for _, phrase := range releasePhrases[page] {
			if !strings.Contains(text, phrase) {
				out = append(out, fmt.Sprintf("%s: does not say %q; remove that from releasePhrases", page, phrase))
			}
			text = strings.ReplaceAll(text, phrase, "")
		}
		for i, line := range strings.Split(text, "\n") {
			for _, version := range versionNumber.FindAllString(line, -1) {
				if isRelease[version] {
					out = append(out, fmt.Sprintf("%s:%d: names %s", page, i+1, version))
				}
			}
		}
	}
	return out
}

func dependencyReasons(tr *tree) []string {
	var rows []string
	for line := range strings.Lines(tr.read(dependencies)) {
		if rest, ok := strings.CutPrefix(line, "| `"); ok {
			module, _, _ := strings.Cut(rest, "`")
			rows = append(rows, module)
		}
	}
	var out, required []string
	for _, dir := range tr.modules {
		name := path.Join(dir, "go.mod")
		m := parseMod(tr.read(name))
		required = append(required, m.all...)
		for _, module := range slices.Concat(m.direct, m.tools) {
			covers := func(row string) bool { return row == module || slices.Contains(m.tools, module) && below(module, row) }
			if !slices.ContainsFunc(rows, covers) {
				out = append(out, fmt.Sprintf("%s: %s has no row in %s", name, module, dependencies))
			}
		}
	}
	for _, row := range rows {
		if !slices.Contains(required, row) {
			out = append(out, fmt.Sprintf("%s: `%s` is required by no go.mod", dependencies, row))
		}
	}
	return out
}

// mod is what the rules need of a go.mod.
type mod struct {
	direct []string // modules required without "// indirect"
	all    []string // every required module
	tools  []string // packages, not modules
	// versions has the version of every required module.
	versions map[string]string
}

// parseMod reads require and tool directives; go itself has checked the syntax.
func parseMod(content string) mod {
	m := mod{versions: map[string]string{}}
	block := ""
	for line := range strings.Lines(content) {
		code, comment, _ := strings.Cut(line, "//")
		words := strings.Fields(code)
		switch {
		case len(words) == 0:
			continue
		case words[0] == ")":
			block = ""
			continue
		case len(words) == 2 && words[1] == "(":
			block = words[0]
			continue
		case block != "":
			words = append([]string{block}, words...)
		}
		switch {
		case words[0] == "tool" && len(words) == 2:
			m.tools = append(m.tools, words[1])
		case words[0] == "require" && len(words) == 3:
			m.all = append(m.all, words[1])
			m.versions[words[1]] = words[2]
			if strings.TrimSpace(comment) != "indirect" {
				m.direct = append(m.direct, words[1])
			}
		}
	}
	return m
}

var (
	links      = regexp.MustCompile(`\]\(([^)#\s]+)[^)]*\)`)
	spans      = regexp.MustCompile("`([^`]+)`")
	fileNames  = regexp.MustCompile(`^[A-Z][A-Za-z]*(\.md)?$`) // LICENSE, Makefile, README.md
	goName     = regexp.MustCompile(`^([a-z][a-z0-9_]*\.go|(Test|Fuzz|Benchmark)[A-Z]\w*)$`)
	targetName = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)
)

func pageReferences(tr *tree) []string {
	made := tr.makeRules()
	goNames := map[string]bool{}
	for _, f := range tr.files {
		goNames[path.Base(f.path)] = true
		for _, name := range declaredNames(f) {
			goNames[name.Name] = true
		}
	}
	var out []string
	for _, page := range tr.pages {
		fenced := false
		for i, line := range strings.Split(tr.read(page), "\n") {
			if strings.HasPrefix(strings.TrimSpace(line), "```") {
				fenced = !fenced
				continue
			}
			paths, wanted := named(tr, page, line, fenced)
			for _, p := range paths {
				// A path may be a pattern, and NAME in it is a placeholder.
				matches, _ := fs.Glob(os.DirFS(tr.root), path.Clean(strings.ReplaceAll(p, "NAME", "*")))
				if len(matches) == 0 && (!goName.MatchString(p) || !goNames[p]) {
					out = append(out, fmt.Sprintf("%s:%d: %s does not exist", page, i+1, p))
				}
			}
			for _, target := range wanted {
				if made[target] == nil {
					out = append(out, fmt.Sprintf("%s:%d: the Makefile has no target %s", page, i+1, target))
				}
			}
		}
	}
	return out
}

func unlinkedPages(tr *tree) []string {
	var out []string
	for _, page := range tr.pages {
		var index string
		switch {
		case page == manual:
			index = readme
		case below(page, "docs"):
			index = manual
		case path.Base(page) == "DESIGN.md":
			index = "docs/develop/design.md"
		default:
			continue
		}
		if !slices.Contains(linked(index, tr.read(index)), page) {
			out = append(out, page+": "+index+" has no link to it")
		}
	}
	return out
}

// linked returns the files that text on a page links to, relative to the root.
func linked(page, text string) []string {
	var paths []string
	for _, match := range links.FindAllStringSubmatch(text, -1) {
		if !strings.Contains(match[1], "://") {
			paths = append(paths, path.Join(path.Dir(page), match[1]))
		}
	}
	return paths
}

// named returns the paths, Go files and tests that a line of a page names, and its make targets.
func named(tr *tree, page, line string, fenced bool) (paths, wanted []string) {
	if fenced {
		command, _, _ := strings.Cut(line, "#")
		for _, word := range strings.Fields(command) {
			word = strings.TrimRight(word, ".,:;)")
			if ours(tr, page, word) {
				paths = append(paths, word)
			}
		}
		return paths, goals(command)
	}
	paths = linked(page, line)
	for _, match := range spans.FindAllStringSubmatch(line, -1) {
		word := match[1]
		if !strings.Contains(word, " ") && (ours(tr, page, word) || goName.MatchString(word) || page == readme && fileNames.MatchString(word)) {
			paths = append(paths, word)
		}
		wanted = append(wanted, goals(word)...)
	}
	return paths, wanted
}

// ours reports whether a word is a path of this repository outside of bin/: it starts with a top-level directory. In the
// README a trailing slash is enough; other pages also describe data directories.
func ours(tr *tree, page, word string) bool {
	first, _, isPath := strings.Cut(strings.TrimPrefix(word, "./"), "/")
	isPath = isPath && !strings.Contains(word, "://") && !slices.Contains([]string{"", "..", "bin", "holt"}, first)
	return isPath && (tr.exists(first) || page == readme && strings.HasSuffix(word, "/"))
}

// goals returns what a command line asks make for.
func goals(command string) []string {
	words := strings.Fields(command)
	if len(words) < 2 || words[0] != "make" {
		return nil
	}
	var out []string
	for _, word := range words[1:] {
		if strings.ContainsAny(word, `'"&|;`) { // a quoted value or another command follows
			break
		}
		if targetName.MatchString(word) {
			out = append(out, word)
		}
	}
	return out
}
