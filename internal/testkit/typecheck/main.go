package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: typecheck PACKAGE SYSTEM/ARCH...")
		os.Exit(2)
	}
	for _, platform := range os.Args[2:] {
		if err := check(os.Args[1], platform); err != nil {
			fmt.Fprintf(os.Stderr, "typecheck: %s:\n%v\n", platform, err)
			os.Exit(1)
		}
		fmt.Println("ok  ", platform)
	}
}

// listedPackage is the part of go list's output that the check needs.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	// ImportMap translates the imports of the standard library's vendored packages.
	ImportMap map[string]string
	Module    struct{ Main bool }
}

// check returns the errors of the first package that has any.
func check(pattern, platform string) error {
	system, arch, _ := strings.Cut(platform, "/")
	packages, err := list(pattern, system, arch)
	if err != nil {
		return err
	}
	c := checker{files: token.NewFileSet(), sizes: types.SizesFor("gc", arch), checked: map[string]*types.Package{"unsafe": types.Unsafe}}
	for _, p := range packages {
		if err := c.add(p); err != nil {
			return err
		}
	}
	return nil
}

// list returns the package and its dependencies, each after the packages that it imports.
func list(pattern, system, arch string) ([]listedPackage, error) {
	cmd := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Module", pattern)
	cmd.Env = append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w: %s", err, &stderr)
	}
	var packages []listedPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("read the output of go list: %w", err)
		}
		packages = append(packages, p)
	}
	return packages, nil
}

type checker struct {
	files   *token.FileSet
	sizes   types.Sizes
	checked map[string]*types.Package // by import path
}

// add checks one package. The packages that it imports must have been added before.
func (c checker) add(p listedPackage) error {
	if c.checked[p.ImportPath] != nil {
		return nil
	}
	var syntax []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(c.files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		syntax = append(syntax, file)
	}
	var errs []error
	config := types.Config{
		IgnoreFuncBodies: !p.Module.Main,
		Sizes:            c.sizes,
		Importer:         importer{c.checked, p.ImportMap},
		Error:            func(err error) { errs = append(errs, err) },
	}
	c.checked[p.ImportPath], _ = config.Check(p.ImportPath, c.files, syntax, nil) // errs has all errors
	return errors.Join(errs...)
}

type importer struct {
	checked map[string]*types.Package
	renamed map[string]string
}

func (i importer) Import(path string) (*types.Package, error) {
	if actual, ok := i.renamed[path]; ok {
		path = actual
	}
	if p, ok := i.checked[path]; ok {
		return p, nil
	}
	return nil, fmt.Errorf("go list has not listed %s", path)
}
