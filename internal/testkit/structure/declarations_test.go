package structure

import "go/ast"

// declaration is a name that a file declares outside of function bodies.
type declaration struct {
	parent string // the type of a method or field; empty for a name in the package's scope
	name   *ast.Ident
}

func declarations(f *file) []declaration {
	var out []declaration
	add := func(parent string, names ...*ast.Ident) {
		for _, name := range names {
			out = append(out, declaration{parent, name})
		}
	}
	ast.Inspect(f.ast, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			parent := ""
			if n.Recv != nil {
				parent = receiver(n.Recv.List[0].Type)
			}
			add(parent, n.Name)
		case *ast.ValueSpec:
			add("", n.Names...)
		case *ast.TypeSpec:
			add("", n.Name)
			for _, field := range members(n) {
				add(n.Name.Name, field.Names...)
			}
		default:
			return true
		}
		return false
	})
	return out
}

// members returns the fields of a struct or the methods of an interface.
func members(spec *ast.TypeSpec) []*ast.Field {
	switch t := spec.Type.(type) {
	case *ast.StructType:
		return t.Fields.List
	case *ast.InterfaceType:
		return t.Methods.List
	}
	return nil
}
