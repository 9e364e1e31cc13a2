package structure

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

const methodLimit = 25 // of one type, with the methods that it reaches by embedding

var typeRules = []rule{
	{
		name: "types stay small",
		why: fmt.Sprintf("a type with more than %d methods is several types that share their fields, and nobody can say what "+
			"guards them. Embedded types of this module count too. Give each concern a type of its own, in a named field.", methodLimit),
		check: typeSizes,
		sample: map[string]string{
			"a/a.go":      source("type T struct{}", "type U struct{}", methods("*T", 0, 20), methods("U", 0, 25)),
			"a/b.go":      source(methods("T", 20, 26)),
			"a/b_test.go": source(methods("U", 25, 30)),
			"b/a.go":      source("type T[K any] struct{}", methods("*T[K]", 0, 27)),
			"c/a.go": source(`import "`+modulePath+`/a"`,
				"type Shadows struct{ *a.U; *Shadows }", methods("Shadows", 0, 5),
				"type Named struct{ u a.U }", methods("Named", 25, 30),
				"type Closer interface{ Close() }", "type Deep struct{ Shadows; Closer }"),
		},
		want: []string{
			"a: T has 26 methods, the limit is 25", "b: T has 27 methods, the limit is 25", "c: Deep has 26 methods, the limit is 25",
		},
	},
	{
		name: "no type is a mere wrapper",
		why: "a struct that holds only a pointer to another type of its package sees all of that type: it is the same type " +
			"with more methods. Give it the fields that it uses. An adapter may hold the pointer in a named field, if both " +
			"types together keep the limit of methods.",
		check: wrappers,
		sample: map[string]string{
			"a/a.go": source("type big struct{}", methods("*big", 0, 20),
				"type embeds struct{ *big }", methods("embeds", 20, 21),
				"type names struct{ b *big }", methods("names", 20, 26),
				"type adapter struct{ b *big }", methods("adapter", 20, 22),
				"type foreign struct{ *os.File }", methods("foreign", 0, 1)),
		},
		want: []string{"a: embeds only wraps *big", "a: names only wraps *big"},
	},
}

// methods makes empty methods M<from> up to M<to-1> on a receiver type.
func methods(receiver string, from, to int) string {
	var b strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintf(&b, "func (%s) M%d() {}\n", receiver, i)
	}
	return b.String()
}

// typeName names a type of this module. The zero value stands for any other type.
type typeName struct{ dir, name string }

type typeInfo struct {
	methods  []string
	embedded []typeName
	fields   []*ast.Field
}

// typeIndex holds the types that are declared outside of tests and generated files.
type typeIndex map[typeName]typeInfo

func indexTypes(tr *tree) typeIndex {
	index := typeIndex{}
	for _, f := range tr.files {
		if f.test() || f.generated() {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Recv != nil {
					name := resolve(f, n.Recv.List[0].Type)
					info := index[name]
					info.methods = append(info.methods, n.Name.Name)
					index[name] = info
				}
				return false
			case *ast.TypeSpec:
				index.addMembers(f, n)
			}
			return true
		})
	}
	return index
}

func (index typeIndex) addMembers(f *file, spec *ast.TypeSpec) {
	name := typeName{f.dir, spec.Name.Name}
	info := index[name]
	info.fields = members(spec)
	_, isInterface := spec.Type.(*ast.InterfaceType)
	for _, field := range info.fields {
		if len(field.Names) == 0 {
			info.embedded = append(info.embedded, resolve(f, field.Type))
		} else if isInterface {
			info.methods = append(info.methods, field.Names[0].Name)
		}
	}
	index[name] = info
}

// resolve finds the type that an expression in f names.
func resolve(f *file, e ast.Expr) typeName {
	pkg, name, qualified := strings.Cut(receiver(e), ".")
	if !qualified {
		return typeName{f.dir, pkg}
	}
	for _, spec := range f.ast.Imports {
		if dir, ok := local(importPath(spec)); ok && importName(f, importPath(spec)) == pkg {
			return typeName{dir, name}
		}
	}
	return typeName{}
}

// reachable counts the methods that a type's own package can call on it.
func (index typeIndex) reachable(root typeName) int {
	found := map[string]bool{}
	queue := []typeName{root}
	for i := 0; i < len(queue); i++ {
		for _, method := range index[queue[i]].methods {
			if queue[i].dir == root.dir || ast.IsExported(method) {
				found[method] = true
			}
		}
		for _, embedded := range index[queue[i]].embedded {
			if !slices.Contains(queue, embedded) {
				queue = append(queue, embedded)
			}
		}
	}
	return len(found)
}

func typeSizes(tr *tree) []string {
	var out []string
	index := indexTypes(tr)
	for t := range index {
		if n := index.reachable(t); n > methodLimit {
			out = append(out, fmt.Sprintf("%s: %s has %d methods, the limit is %d", t.dir, t.name, n, methodLimit))
		}
	}
	slices.Sort(out)
	return out
}

func wrappers(tr *tree) []string {
	var out []string
	index := indexTypes(tr)
	for t, info := range index {
		if len(info.methods) == 0 || len(info.fields) != 1 || len(info.fields[0].Names) > 1 {
			continue
		}
		field := info.fields[0]
		inner := typeName{t.dir, receiver(field.Type)}
		_, pointer := field.Type.(*ast.StarExpr)
		_, samePackage := index[inner]
		if pointer && samePackage && (len(field.Names) == 0 || len(info.methods)+index.reachable(inner) > methodLimit) {
			out = append(out, fmt.Sprintf("%s: %s only wraps *%s", t.dir, t.name, inner.name))
		}
	}
	slices.Sort(out)
	return out
}
