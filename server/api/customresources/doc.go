// Package customresources makes kinds of the stored CustomResourceDefinitions.
//
// Invariants:
//
//   - The kinds are never older than the store's view. A look-up takes no lock unless a definition has changed.
//   - A definition whose specification and names stay the same keeps its kinds, its compiled schemas and its watches.
//   - A schema is decoded at the first object that needs it. Validators and CEL rules are compiled at the first write.
//   - A stored object is pruned, defaulted and converted once for each revision of its definition.
//
// Any goroutine may use a Catalog and its kinds. DESIGN.md gives the reasons.
package customresources
