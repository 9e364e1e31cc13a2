// Package historyapi has the answer of holt history: the changes that a server has recorded, and the gaps among them.
// The package server/monitoring/history/changes serves the route.
package historyapi
