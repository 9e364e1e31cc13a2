// Package customresources builds kinds from the stored CustomResourceDefinitions (CRDs).
//
// Invariants:
//
//   - The kinds are never older than the store's view. A lookup takes no lock unless a CRD has changed.
//   - A CRD whose specification and names stay the same keeps its kinds, its compiled schemas and its watches.
//   - A schema is decoded when an object first needs it. Validators and CEL rules are compiled at the first write.
//   - A stored object is pruned, defaulted and converted once for each revision of its CRD.
//
// Any goroutine may use a Catalog and its kinds. DESIGN.md gives the reasons.
package customresources
