// Package whyapi has the answer of holt why, and the kinds that the command can examine.
// The package server/diagnosis finds the causes, and server/diagnosis/explain serves the routes.
//
// Path is the route for all kinds. PathWhy and PathWhyIngress are older routes, which a command uses with an older server.
// A command may add findings of its own to a Diagnosis, such as those of its DNS lookups.
package whyapi
