package structure

import "go/ast"

// declaredNames returns the names that a file declares outside of function bodies, including methods and fields.
func declaredNames(f *file) []*ast.Ident {
	var names []*ast.Ident
	ast.Inspect(f.ast, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			names = append(names, n.Name)
		case *ast.ValueSpec:
			names = append(names, n.Names...)
		case *ast.TypeSpec:
			names = append(names, n.Name)
			for _, field := range members(n) {
				names = append(names, field.Names...)
			}
		default:
			return true
		}
		return false
	})
	return names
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
