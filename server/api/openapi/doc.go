// Package openapi serves /openapi/v2, and /openapi/v3 with one document for each group and version.
//
// Built-in schemas come from the registered Go types by reflection, and descriptions from their SwaggerDoc. What
// Kubernetes declares in comments, such as which fields are optional, comes from markers.json. Paths and parameters come
// from kinds, subresources and option types. A new kind needs no code here. The catalog adds custom resources and the
// documents of other API servers.
//
// Only a request builds a document. Built-in documents are kept; documents that depend on the catalog are dropped when
// idle. The index of version 3 reads no custom schema, and version 2 expands one CRD at a time.
//
// Any goroutine may use Docs.
package openapi
