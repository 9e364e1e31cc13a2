package main

import (
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const holtModule = "github.com/holt-project/holt"

// component is an entry of a CycloneDX document.
type component struct {
	Type    string `json:"type"`
	Name    string `json:"name"`
	Version string `json:"version"`
	PURL    string `json:"purl"`
	// licences are files below dir.
	dir      string
	licences []string
}

func library(kind, name, version, dir string, licences ...string) component {
	return component{"library", name, version, "pkg:" + kind + "/" + strings.Replace(name, "@", "%40", 1) + "@" + url.QueryEscape(version), dir, licences}
}

// documents returns the licences and the SBOM.
func (r *release) documents() (tree, error) {
	components, err := r.components()
	if err != nil {
		return nil, err
	}
	text := []byte("Holt contains the following software. The source of a Go module is available with go mod download NAME@VERSION.\n")
	if r.client == "" {
		text = append(text, "glibc and libseccomp are Debian's builds, linked statically; apt-get source NAME=VERSION gives their source.\n"+
			"To link other versions of them, run make build in Holt's source: https://"+holtModule+"\n"...)
	}
	for _, c := range components {
		if len(c.licences) == 0 {
			return nil, fmt.Errorf("%s has no licence file in %s; do not link that module", c.Name, c.dir)
		}
		for _, name := range c.licences {
			content, err := os.ReadFile(filepath.Join(c.dir, name))
			if err != nil {
				return nil, err
			}
			text = fmt.Appendf(text, "\n======== %s %s: %s\n\n%s", c.Name, c.Version, name, content)
		}
	}
	holt := library("golang", holtModule, r.version, "")
	holt.Type = "application"
	sbom, err := json.MarshalIndent(map[string]any{
		"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
		"metadata": map[string]any{"timestamp": r.date, "component": holt}, "components": components,
	}, "", "  ")
	if err != nil {
		return nil, err
	}
	out := tree{"THIRD-PARTY-LICENSES": text, "sbom.cdx.json": append(sbom, '\n')}
	return out, out.read(map[string]string{"LICENSE": "LICENSE"})
}

var (
	capital     = regexp.MustCompile(`[A-Z]`)
	licenceFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)([-._]|$)`)
)

// components reads from the programs which modules the linker has put into them.
func (r *release) components() ([]component, error) {
	all := map[string]component{}
	programs := []string{r.program(), "kubectl"}
	if r.client == "" {
		programs = append(programs, "holt-shim", "restic")
		all["glibc"] = library("deb/debian", "glibc", r.glibc, "/usr/share", "doc/libc6-dev/copyright", "common-licenses/LGPL-2.1")
		all["libseccomp"] = library("deb/debian", "libseccomp", r.libseccomp, "/usr/share", "doc/libseccomp-dev/copyright")
	}
	for _, program := range programs {
		build, err := buildinfo.ReadFile(filepath.Join(r.programs, program))
		if err != nil {
			return nil, err
		}
		all["stdlib"] = library("golang", "stdlib", strings.TrimPrefix(build.GoVersion, "go"), r.goroot, "LICENSE")
		modules := build.Deps
		// The main module has a checksum if it was downloaded, as restic's is. The other programs are Holt's own code.
		if build.Main.Sum != "" {
			modules = append(modules, &build.Main)
		}
		for _, m := range modules {
			id := m.Path + "@" + m.Version
			dir := filepath.Join(r.modules, strings.ToLower(capital.ReplaceAllString(id, "!$0")))
			licences, err := licencesIn(dir)
			if err != nil {
				return nil, err
			}
			all[id] = library("golang", m.Path, m.Version, dir, licences...)
		}
	}
	packages, err := consolePackages("console/dist/licenses")
	if err != nil {
		return nil, err
	}
	maps.Copy(all, packages)
	return slices.SortedFunc(maps.Values(all), func(a, b component) int { return strings.Compare(a.PURL, b.PURL) }), nil
}

// consolePackages lists the npm packages in the console's page. dir has a licence for each, named @SCOPE+NAME@VERSION.
func consolePackages(dir string) (map[string]component, error) {
	files, err := os.ReadDir(dir)
	all := map[string]component{}
	for _, file := range files {
		id := strings.Replace(file.Name(), "+", "/", 1)
		at := max(strings.LastIndex(id, "@"), 0)
		all[id] = library("npm", id[:at], id[at+1:], dir, file.Name())
	}
	return all, err
}

// licencesIn also looks into the module's directories, where copied code has licences of its own.
func licencesIn(dir string) (names []string, err error) {
	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return fmt.Errorf("%s: %w", dir, err)
		case d.IsDir() && d.Name() == "testdata":
			return fs.SkipDir
		case !d.IsDir() && licenceFile.MatchString(d.Name()) && filepath.Ext(name) != ".go":
			names = append(names, name)
		}
		return nil
	})
	return names, err
}
