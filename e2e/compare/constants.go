package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// constants has the declared values of string types, by "package path.type name".
type constants map[string][]string

// readConstants reads the API's source, because reflection cannot list the constants of a type.
func readConstants() (constants, error) {
	list := exec.Command("go", "list", "-find", "-f", "{{.ImportPath}} {{.Dir}}", "k8s.io/api/...",
		"k8s.io/apimachinery/pkg/apis/meta/v1", "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("find the source of the API's types: %w", err)
	}
	all := constants{}
	for line := range strings.Lines(string(out)) {
		pkg, dir, _ := strings.Cut(strings.TrimSpace(line), " ")
		if !strings.HasSuffix(pkg, "/v1") && !strings.HasSuffix(pkg, "/v2") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, "types.go"), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		all.add(pkg, file)
	}
	return all, nil
}

func (c constants) add(pkg string, file *ast.File) {
	for node := range ast.Preorder(file) {
		spec, ok := node.(*ast.ValueSpec)
		if !ok || len(spec.Values) != 1 {
			continue
		}
		name, named := spec.Type.(*ast.Ident)
		literal, plain := spec.Values[0].(*ast.BasicLit)
		if !named || !plain {
			continue
		}
		if value, err := strconv.Unquote(literal.Value); err == nil {
			c[pkg+"."+name.Name] = append(c[pkg+"."+name.Name], value)
		}
	}
}
